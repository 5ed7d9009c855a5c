// Finds the output layers of a net in the autograd graph of its loss. Neither names nor the order
// of gradients tell them: a learned scale or a norm may follow, and there may be several heads.
#ifndef MODELS_TORCH_OUTPUT_LAYERS_H_
#define MODELS_TORCH_OUTPUT_LAYERS_H_

#include <optional>
#include <vector>

#include "torch/types.h"

namespace starling {

// Returns for each parameter whether it belongs to an output layer: a matrix product or convolution
// with weights whose result reaches `loss`, and no other such layer. Scales of the result count
// too. Returns nothing if the graph does not show its last layer, as under reentrant checkpoints.
std::optional<std::vector<bool>> FindOutputLayers(const torch::Tensor& loss,
                                                  const std::vector<torch::Tensor>& parameters);

}  // namespace starling

#endif  // MODELS_TORCH_OUTPUT_LAYERS_H_
