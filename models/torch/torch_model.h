// The common base of all models that LibTorch computes. It makes a starling::Model from a
// torch::nn::Module and a function that returns its losses.
//
//   struct Perceptron : torch::nn::Module {
//     Perceptron(int64_t in, int64_t out)
//         : fc(register_module("fc", torch::nn::Linear(in, out))) {}
//     torch::Tensor forward(torch::Tensor x) { return fc(x.flatten(1)); }
//     torch::nn::Linear fc;
//   };
//   return MakeTorchModel("perceptron", context, [=] {
//     return Classifier(std::make_shared<Perceptron>(in, out));
//   });
//
// Parameters and gradients are views into the bound arenas. Binding lets the module's tensors refer
// to other arenas. Autograd adds to the gradients, which are set to zero before each pass. A hook
// at each parameter's gradient counts how many tensors of its bucket are still missing. Tensors
// have PyTorch's names ("fc.weight"). Their order is the one in which autograd completes their
// gradients. It is found once, when the model is made, by a first pass that changes no state
// (stage_net.h).
//
// Parameters start from PyTorch's default distributions or from those that the net chooses, drawn
// from our random streams (starting_values.h). The values that the module's constructor drew with
// LibTorch's own generator are overwritten, unless the net says that it starts as it was built.
//
// A model computes on the calling thread alone. (LibTorch is told so, once per thread.) Models
// share nothing, so several may compute at the same time on different threads.
#ifndef MODELS_TORCH_TORCH_MODEL_H_
#define MODELS_TORCH_TORCH_MODEL_H_

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "models/model.h"
#include "models/torch/exceptions.h"
#include "models/torch/torch_net.h"

namespace starling {

// Makes the model. `name` is for messages. `build` makes the module, with float32 parameters on the
// CPU and with the layer names that users shall see. Exceptions that LibTorch throws, there or in
// later passes, become INVALID_ARGUMENT. Parameters that get no gradient are an error too, unless
// the net says that batches may skip them. The module's buffers (batch norm's statistics) are the
// model's state.
absl::StatusOr<std::unique_ptr<Model>> MakeTorchModel(absl::string_view name,
                                                      const Model::Context& context,
                                                      const std::function<TorchNet()>& build);

// Returns the net inside `model`, or null if MakeTorchModel did not make the model. A copy of the
// net may outlive the model. This is for benchmarks that run the net without our engine.
const TorchNet* NetOf(const Model& model);

}  // namespace starling

#endif  // MODELS_TORCH_TORCH_MODEL_H_
