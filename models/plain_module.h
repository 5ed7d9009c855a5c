// A user's module in plain PyTorch, apart from Starling's model of it. `verify --against_pytorch`
// compares the two, and `export` lets the module save itself.
#ifndef MODELS_PLAIN_MODULE_H_
#define MODELS_PLAIN_MODULE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/config/plugin_ref.pb.h"
#include "core/files/safetensors.h"
#include "data/dataset.h"
#include "models/model.h"

namespace starling {

// It computes on the host. Tensors are given as Model shows them, under the names of state_dict().
class PlainModule {
 public:
  // Returns FAILED_PRECONDITION unless `model` is "python". `model` is resolved. Of the context it
  // takes the seed, the type and, if there is one, the data.
  static absl::StatusOr<std::unique_ptr<PlainModule>> Create(const PluginRef& model,
                                                             const Model::Context& context);

  // Model "python" calls this when the program starts.
  static bool Register(decltype(&Create) create);

  virtual ~PlainModule() = default;

  // Does zero_grad(), the forward pass and backward(), and returns the loss.
  virtual absl::StatusOr<double> Backward(const Batch& batch, uint64_t stream) = 0;
  virtual absl::Status Descend(double lr) = 0;  // a step of torch.optim.SGD
  virtual absl::StatusOr<double> Evaluate(const Batch& batch) = 0;

  // The relative difference that rounding explains.
  virtual double tolerance() const = 0;

  // Returns words about the first tensor that differs from `ours` by more than that, or "".
  enum class Part { kStateDict, kGradients };
  virtual absl::StatusOr<std::string> FirstDifference(Part part, const TensorMap& ours) = 0;

  // Loads `weights` and calls save_pretrained. With `adapter` the folder is for peft, and otherwise
  // for from_pretrained, with adapters merged.
  virtual absl::Status SavePretrained(const TensorMap& weights, bool adapter,
                                      const std::string& folder) = 0;
};

}  // namespace starling

#endif  // MODELS_PLAIN_MODULE_H_
