// One stage of a replica, which looks like a whole model to whoever trains or evaluates it. It
// takes its input from the worker with the stage before it and sends on what it returns. In the
// backward pass gradients go the other way.
//
//   stage 0           stage 1           stage 2
//   batch -> layers -> activations -> layers -> activations -> layers -> loss
//                   <- gradient    <-         <- gradient    <-
#ifndef EXPERIMENTS_TRAINING_PIPELINE_PIPELINED_MODEL_H_
#define EXPERIMENTS_TRAINING_PIPELINE_PIPELINED_MODEL_H_

#include <memory>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "cluster/pipeline/half_passes.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "models/model.h"

namespace starling {

// Returns the model for this worker, which has the stage `stage`. `replica` lists the workers of
// its replica by their stages, as ranks in `world`. `world` is not owned. The worker makes the half
// passes of `work` (cluster/pipeline/half_passes.h) for the run's steps `steps`, all with batches
// of one size, and the other workers of its replica make theirs. A flush comes after each step
// whose number is a multiple of `work.steps`, and at the end. Between a flush and the next step
// they may evaluate together. `deadline` is that of an exchange while nobody computes. Here each
// stage may compute as long again. In training, activations travel as `activations`, and their
// gradients as its GradientType. Without it both keep the type of the parameters.
//
// Only the last stage has a loss and adds metrics. Forward returns nothing for the others.
std::unique_ptr<Model> MakePipelinedModel(std::unique_ptr<Model> stage,
                                          const std::vector<int>& replica, Communicator* world,
                                          const PipelineWork& work, Range steps,
                                          absl::Duration deadline,
                                          std::optional<DType> activations = std::nullopt);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_PIPELINE_PIPELINED_MODEL_H_
