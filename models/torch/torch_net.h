// What LibTorch computes for a model: a module and its losses. torch_model.h makes a Model from it.
#ifndef MODELS_TORCH_TORCH_NET_H_
#define MODELS_TORCH_TORCH_NET_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "data/dataset.h"
#include "models/torch/starting_values.h"
#include "torch/nn/module.h"
#include "torch/types.h"

namespace starling {

// The results of a pass, with one entry for each target. A target is an example, or a token that is
// predicted.
struct TorchOutput {
  torch::Tensor losses;
  torch::Tensor correct;  // 1 where predicted correctly, else 0; needed in evaluation only,
                          // undefined without classes
  torch::Tensor rank;     // of the target among others, from 1 on; needed in evaluation only,
                          // undefined for nets that rank nothing

  // If greater than 0, `losses` is one number, the mean of the batch, and this is its denominator.
  double weight = 0;

  // Whether `correct` gives an accuracy even if the data set names no classes.
  bool judges = false;

  // For a user's metrics, in evaluation only: what the net has returned, and what that is compared
  // with. If `places` is defined, only those rows of both count.
  torch::Tensor outputs = {}, targets = {}, places = {};
};

class UserNet;

// What one layer learns from a batch: its matrix is to turn the inputs [examples, n] into the
// targets [examples, outputs].
struct LayerExamples {
  torch::Tensor inputs, targets;
};

struct TorchNet {
  std::shared_ptr<torch::nn::Module> module;

  // Computes the losses of a batch. `fields` are those of the batch, floating-point ones in the
  // model's type and integers as int64, each with the batch axis in front. `stream` is the random
  // stream for dropout, which is used only if module->is_training(). LibTorch's own generator must
  // not be used.
  std::function<TorchOutput(const std::vector<torch::Tensor>& fields, uint64_t stream)> forward;

  // Chooses other starting values than PyTorch's default ones for some tensors. May be empty.
  StartingChoice starting;

  // True if the net also takes shorter sequences than those of the data set. The order of its
  // gradients is then found with short ones, which is faster.
  bool takes_any_length = false;

  // Computes the translations of a batch (Model::Translate), without gradients. May be empty.
  std::function<std::vector<std::vector<int64_t>>(const std::vector<torch::Tensor>& fields)>
      translate = nullptr;

  // With kAsBuilt, parameters start with the values that `module` was made with.
  enum class Start { kDrawn, kAsBuilt };
  Start start = Start::kDrawn;

  // Other names of the module's tensors, each with the name in the module (Model::other_names).
  std::map<std::string, std::string> other_names = {};

  // Returns whether files of other programs may have this parameter transposed. May be empty.
  std::function<bool(absl::string_view name)> transposed_elsewhere = nullptr;

  // The names of parameters that some batches do not use, such as those of experts. Their gradient
  // is then zero. All others must get a gradient in the pass that finds the order of the tensors.
  std::set<std::string> skippable = {};

  // Tensors that change in training but are no buffers of the module, by name. They lie on the host
  // and are state too, but exported models do not have them (Model::kUnexported).
  std::map<std::string, torch::Tensor> attributes = {};

  // Buffers of the module that exported models do not have, by name (Model::kUnexported).
  std::set<std::string> unexported = {};

  // Called after each backward pass, when autograd no longer needs the values that the state had in
  // the forward pass. A net that does not change its state in place does so here. May be empty.
  std::function<void()> update_state = nullptr;

  // For nets that can be trained layer by layer (Model::Layer): the matrix that each layer learns,
  // by its name in the module, and what the layer learns from a batch. Others leave both empty.
  std::vector<std::string> layers = {};
  std::function<LayerExamples(const std::vector<torch::Tensor>& fields, int64_t layer)>
      layer_examples = nullptr;

  // A net whose layers follow each other can be cut into stages between any two of them. It gives
  // them here, with the function that turns what the last one returns into losses. It then needs no
  // `forward`. The first layer takes field 0 of the batch, and each other one takes what the one
  // before it returns. A parameter may belong to several layers. A layer that uses `stream` must
  // draw the same numbers wherever the net is cut.
  using ChainLayer = std::function<torch::Tensor(const torch::Tensor& x, uint64_t stream)>;
  std::vector<ChainLayer> chain = {};
  std::function<TorchOutput(const torch::Tensor& x, const std::vector<torch::Tensor>& fields)>
      losses = nullptr;

  // The hidden units that the axes of parameters run over (TensorInfo::units), by the parameter's
  // name. Parameters that have none are left out. A net in which these units can be dealt to
  // several workers computes the same with fewer of them.
  std::map<std::string, std::vector<std::string>> units = {};

  // A net may also bring a training pass of its own, which works without autograd. It takes the
  // fields and returns the losses, and with them a function that writes the gradients of all
  // parameters, given that of the losses' mean. That function calls `complete` with each parameter
  // as soon as its gradient is final and nobody reads the parameter any more. The pass is used
  // where the net is whole and computes in its own precision. Stages always use autograd, so a net
  // with a `chain` must get the same bits from both. May be empty.
  using Complete = std::function<void(const torch::Tensor& parameter)>;
  using OwnBackward = std::function<void(const torch::Tensor& gradient, const Complete& complete)>;
  using OwnPass = std::function<std::pair<torch::Tensor, OwnBackward>(
      const std::vector<torch::Tensor>& fields)>;
  OwnPass own_pass = nullptr;

  // What the net adds if `module` shows a user's module (user_net.h). Otherwise null.
  std::shared_ptr<UserNet> user = nullptr;
};

// Returns the fields of a small batch of zeros (ones for tokens), in the types of `data`. With
// `short_sequences`, sequences are no longer than needed.
std::vector<torch::Tensor> BatchOfZeros(const DataSpec& data, bool short_sequences);

// Returns `x` in float32 if its type has fewer bits. Losses need this under autocast.
torch::Tensor InFullPrecision(const torch::Tensor& x);

// Returns the cross-entropy of each example, in full precision. `logits` is [examples, classes].
// `labels` is [examples] and int64.
//
// In training the target is smoothed: the label gets 1 - smoothing, and every class gets smoothing
// / classes (Szegedy et al., "Rethinking the Inception architecture for computer vision", CVPR
// 2016, section 7). Evaluation measures the loss without smoothing.
TorchOutput CrossEntropy(const torch::Tensor& logits, const torch::Tensor& labels,
                         double smoothing = 0);

// Returns the binary cross-entropy of finding targets among others, in full precision. `scores` is
// [examples, 1 + k]. Column 0 has the scores s of the targets, and the others have those of the k
// others, which together count as much as the target:
//
//   -1/2 log sigmoid(s_0) - 1/(2 k) sum over j = 1..k of log sigmoid(-s_j)
//
// In evaluation also returns the ranks of the targets. A rank lies in the middle of the places that
// the target shares with equal scores, as in the Open Graph Benchmark's evaluator:
//
//   1 + (#{s_j > s_0} + #{s_j >= s_0}) / 2
//
// A score that is not a number counts against the target.
TorchOutput RankingLoss(const torch::Tensor& scores);

// Returns the places of `targets`, in row-major order, where there is one, which is where they are
// not kNoTarget (data/dataset.h). The host waits until a device has counted them.
torch::Tensor PlacesWithTarget(const torch::Tensor& targets);

// Returns the cross-entropy of each target of a batch of sequences. `logits` is [examples * places,
// classes]. `targets` is [examples, places]. If they are `uneven`, as DataSpec::uneven_targets
// says, places without a target are left out. Otherwise nobody looks for them.
TorchOutput SequenceCrossEntropy(const torch::Tensor& logits, const torch::Tensor& targets,
                                 bool uneven);

// Returns a net whose module->forward turns field 0 into logits. It is trained on the labels in
// field 1.
template <typename Module>
TorchNet Classifier(std::shared_ptr<Module> module) {
  return {module,
          [net = module.get()](const std::vector<torch::Tensor>& fields, uint64_t) {
            return CrossEntropy(net->forward(fields[0]), fields[1]);
          },
          /*starting=*/nullptr, /*takes_any_length=*/false};
}

// Returns OK if the buffers of `module` can be kept as state, element by element. Otherwise
// INVALID_ARGUMENT names the first that cannot. `title` is for the message: "model \"mlp\"".
absl::Status CheckBuffers(absl::string_view title, const torch::nn::Module& module);

}  // namespace starling

#endif  // MODELS_TORCH_TORCH_NET_H_
