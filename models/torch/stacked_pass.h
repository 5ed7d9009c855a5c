// Model::StackedPass for a user's module: stacks the workers' tensors, lets the net compute their
// losses under vmap, and gives each worker its gradient and its buffers.
#ifndef MODELS_TORCH_STACKED_PASS_H_
#define MODELS_TORCH_STACKED_PASS_H_

#include <string>
#include <vector>

#include "absl/types/span.h"
#include "core/layout.h"
#include "models/model.h"
#include "models/torch/stage_net.h"
#include "torch/types.h"

namespace starling {

// Returns ModelTraits::why_not_stacked. `parameters` are those that `stage` trains.
std::string WhyNotStacked(const StageNet& stage, const std::vector<torch::Tensor>& parameters);

// What a worker that takes part brings.
struct StackedInput {
  std::vector<torch::Tensor> fields;
  std::vector<torch::Tensor> buffers;  // that are its own state
};

// `stage` is the net of one of the `workers`, and `parameters` are its own, in the order of
// `layout`. `inputs` has an entry for each worker. Throws what the net throws.
void ComputeStackedPass(const StageNet& stage, const Layout& layout,
                        const std::vector<torch::Tensor>& parameters,
                        const std::vector<StackedInput>& inputs, absl::Span<StackedWorker> workers,
                        const StackedVectors& vectors);

}  // namespace starling

#endif  // MODELS_TORCH_STACKED_PASS_H_
