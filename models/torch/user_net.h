// What a user's module needs beyond a net of Starling's own (TorchNet::user). Models `python` and
// `torchscript` have one.
#ifndef MODELS_TORCH_USER_NET_H_
#define MODELS_TORCH_USER_NET_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/layout.h"
#include "core/state.h"
#include "data/dataset.h"
#include "models/model.h"
#include "models/torch/user_losses.h"
#include "torch/types.h"

namespace starling {

class UserNet {
 public:
  // The options of these names that both models have.
  struct Options {
    bool as_state_dict = true;
    bool share_frozen = true;
  };

  // How a batch is handed to the module. The first pass takes the first way that works, so a module
  // gets what PyTorch would give it, and one that relies on conversions still trains.
  struct Way {
    enum class Types {
      kAsGiven,
      kFloats,   // floating-point values get train.dtype
      kNarrow,   // or the 16-bit type of the module's weights
      kWidened,  // as kFloats, and all others become int64
    };
    Types types = Types::kWidened;
    bool other_call = false;  // see has_other_call
  };

  UserNet(const Model::Context& context, Options options);
  virtual ~UserNet() = default;

  // Returns the ways in the order in which they are tried. `narrow` is the 16-bit type among the
  // module's weights, if there is one.
  std::vector<Way> Ways(std::optional<torch::ScalarType> narrow);

  // Returns a tensor of a batch as the module gets it. `given_type` is that of its FieldSpec.
  torch::Tensor Handed(const torch::Tensor& values, const std::string& given_type = "") const;

  // Whether there is a second way to match a batch with the arguments of forward.
  virtual bool has_other_call() const { return false; }

  // Returns a function that undoes what passes do from now on to anything but the module's tensors.
  virtual std::function<void()> Remember() {
    return [] {};
  }

  // Visits the state that is neither a parameter nor a buffer.
  virtual absl::Status VisitExtraState(StateVisitor* /*visitor*/) { return absl::OkStatus(); }

  // Whether the module is cut into stages by tracing it, so that TorchNet::chain is empty.
  virtual bool is_traced() const { return false; }

  // Traces it for batches like `fields`, and returns how many layers it has.
  virtual int64_t Trace(const std::vector<torch::Tensor>& /*fields*/) { return 0; }

  // Runs some of these layers. Unless they begin with the first one, their input stands in `fields`
  // before those of the batch. Returns the losses, or in their place the next layer's input.
  virtual TorchOutput TracedLayers(Range /*layers*/, const std::vector<torch::Tensor>& /*fields*/,
                                   uint64_t /*stream*/) {
    throw std::logic_error("the module is not traced");
  }

  // Returns why Stacked would fail, as far as the first pass tells, or "".
  virtual std::string WhyNotStacked() const { return ModelTraits().why_not_stacked; }

  // The training pass of several workers as one (Model::StackedPass).
  struct Stack {
    struct Worker {
      const Batch* batch;
      std::vector<torch::Tensor> fields;
      uint64_t stream;
    };
    std::vector<Worker> workers;

    // Tensors of this net, and what stands in for each, with the workers on a first axis. A buffer
    // that the pass sets anew is replaced here.
    std::vector<torch::Tensor> own, stacked;
  };
  // Returns the losses as UserLosses::OfStacked does.
  virtual std::vector<TorchOutput> Stacked(Stack* /*stack*/) {
    throw std::logic_error(WhyNotStacked());
  }

  const Options options;
  const int threads;  // Model::Context::threads
  UserLosses losses;
  Way way;
  const Batch* batch = nullptr;  // of the current pass
  bool wants_outputs = false;    // whether an evaluation needs TorchOutput::outputs

  // Buffers of TorchNet::module by name: parameters with requires_grad = False, and buffers that
  // are None until a pass sets them.
  std::set<std::string> frozen, unset;

  std::vector<std::string> notes;  // for ModelTraits

  // What the first pass has shown: ModelTraits::has_small_operators, and PassFindings::may_draw.
  bool has_small_operators = false, may_draw = false;

 private:
  const bool has_own_types_;  // whether the data set's types mean anything to the module
  const torch::ScalarType type_;
  std::optional<torch::ScalarType> narrow_;
};

}  // namespace starling

#endif  // MODELS_TORCH_USER_NET_H_
