// The part of a net that one worker trains. That is the whole net, or one of the stages that its
// chain of layers is cut into. Stage s of S has the layers [L s / S, L (s + 1) / S) of L.
//
// Which parameters belong to a stage, nobody declares. A first pass, which leaves no trace, shows
// which of them are read or get a gradient there, and in which order. A user's module gets real
// examples for it, and other nets a batch of zeros.
#ifndef MODELS_TORCH_STAGE_NET_H_
#define MODELS_TORCH_STAGE_NET_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/layout.h"
#include "data/dataset.h"
#include "models/model.h"
#include "models/torch/autocast.h"
#include "models/torch/pass_trace.h"
#include "models/torch/torch_net.h"
#include "models/torch/user_net.h"

namespace starling {

class StageNet {
 public:
  // The net's tensors go to `device` and get the type that `context` says. `title` is for messages:
  // "model \"mlp\"".
  StageNet(std::string title, TorchNet net, const Model::Context& context, torch::Device device);

  const TorchNet& net() const { return net_; }
  int stage() const { return stage_; }
  bool is_first() const { return stage_ == 0; }
  bool is_last() const { return stage_ == stages_ - 1; }
  bool is_traced() const { return net_.user != nullptr && net_.user->is_traced(); }

  struct Parameter {
    TensorInfo info;  // without its place in memory
    torch::Tensor tensor;

    // How often a backward pass completes its gradient: once, or never if the pass does not use it.
    // With activation checkpointing, a tensor gets a part of its gradient from each checkpoint.
    int completions = 0;
  };

  // Returns the parameters of this stage, in the order in which the backward pass completes their
  // gradients. Those that other stages use as well come last. INVALID_ARGUMENT if the net cannot be
  // cut or thinned as the context says, or if a parameter gets no gradient. Called once, before the
  // functions below.
  absl::StatusOr<std::vector<Parameter>> FindParameters(const Model::Context& context);

  const PassFindings& findings() const { return findings_; }  // of the first pass

  // How many elements all parameters of the net have together, as they lie in an arena.
  int64_t whole_size() const { return whole_size_; }

  // The names of all parameters of the net, sorted.
  const std::vector<std::string>& names() const { return names_; }

  // The buffers that this stage uses, and their names.
  const std::vector<std::pair<std::string, torch::Tensor>>& state() const { return state_; }

  // How many numbers per example the stage takes from the one before it, and hands to the next one.
  int64_t inputs() const { return input_.per_example(); }
  int64_t outputs() const { return output_.per_example(); }

  // Runs `compute`, a function of the net, in training or in evaluation.
  template <typename Compute>
  auto Run(bool training, const Compute& compute) const {
    if (net_.module->is_training() != training) net_.module->train(training);
    const AutocastScope autocast(autocast_, device_.type());
    return compute();
  }

  // Returns what the stage makes of a batch in training: the targets' losses or, before the last
  // stage, what the next one takes. `fields` are the batch's, with the stage's input in place of
  // field 0, or before it if the net is traced.
  TorchOutput Train(const std::vector<torch::Tensor>& fields, uint64_t stream) const;

  // The same in evaluation.
  TorchOutput Evaluate(const std::vector<torch::Tensor>& fields) const;

  // Returns tensors that refer to `values`: the stage's input for so many examples, and the
  // gradient of what it has returned.
  torch::Tensor Input(Buffer values, int64_t examples) const { return input_.Of(values, examples); }
  torch::Tensor OutputGradient(Buffer values, int64_t examples) const {
    return output_.Of(values, examples);
  }

  // Returns the gradient of the stage's input, in the order in which the input lies in memory.
  torch::Tensor InputGradient(const torch::Tensor& input) const;

  // Returns field `index` of a batch on the device, in the type in which the net gets it.
  torch::Tensor Field(size_t index, const torch::Tensor& values) const;

 private:
  // What passes between two stages. Images may have the channels of a pixel side by side.
  struct Passed {
    std::vector<int64_t> sizes;  // with the examples in front; empty if nothing passes
    bool channels_last = false;

    int64_t per_example() const;
    torch::Tensor Of(Buffer values, int64_t examples) const;
    torch::Tensor InOrder(const torch::Tensor& x) const;  // as it is sent
  };
  static Passed PassedOf(const torch::Tensor& x);

  absl::Status Divide(int64_t layers, const Model::Context& context);  // among the stages

  // Moves the tensors to the device and gives them the model's type. With `keep_types` only those
  // change their type that could not be trained otherwise. Returns whether any keeps another one.
  bool ConvertTensors(bool keep_types);
  absl::Status TakeShare();  // gives parameters the shapes that one share of the hidden units has
  torch::Tensor RunLayers(torch::Tensor x, uint64_t stream, Range layers) const;
  TorchOutput Compute(const std::vector<torch::Tensor>& fields, uint64_t stream) const;

  // For every parameter of the net the stages that use it, and those that this stage uses, in the
  // order of their gradients.
  struct Uses {
    std::vector<std::vector<int>> stages;
    std::vector<int> order;
  };
  Uses TrainOnce(std::vector<torch::Tensor> fields, PassTrace* trace);

  // Runs `pass` with the fields of `batch`, or with zeros if that is null, and undoes it.
  using Pass = std::function<void(std::vector<torch::Tensor> fields, PassTrace* trace)>;
  absl::StatusOr<PassFindings> WithoutTrace(const DataSpec& data, const Batch* batch,
                                            const Pass& pass);
  absl::Status FirstPass(const Model::Context& context, const Batch* batch, Uses* uses);
  absl::Status FirstPassInAnyWay(const Model::Context& context, Uses* uses);
  absl::Status FirstPassOfUser(const Model::Context& context, bool has_other_types, Uses* uses);
  void SettleLoss(const Model::Context& context);
  void FindState(const std::vector<Parameter>& own);

  const std::string title_;
  const TorchNet net_;
  const torch::ScalarType type_;
  const std::optional<DType> autocast_;
  const torch::Device device_;
  const int stage_, stages_, shares_;
  std::vector<Range> layers_;  // of the chain, by stage; empty if the net is not cut
  std::vector<std::string> names_;
  int64_t whole_size_ = 0;
  std::vector<std::pair<std::string, torch::Tensor>> state_;
  Passed input_, output_;
  std::vector<std::string> given_types_;  // of the fields
  PassFindings findings_;
  std::optional<std::vector<bool>> is_output_;  // by parameter; only for a user's net
};

}  // namespace starling

#endif  // MODELS_TORCH_STAGE_NET_H_
