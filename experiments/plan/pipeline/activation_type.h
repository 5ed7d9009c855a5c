// The types in which activations and their gradients travel between stages in training.
#ifndef EXPERIMENTS_PLAN_PIPELINE_ACTIVATION_TYPE_H_
#define EXPERIMENTS_PLAN_PIPELINE_ACTIVATION_TYPE_H_

#include "core/buffer.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Returns what pipeline.precision comes to. `parameters` is the type of the model's parameters,
// which evaluations keep, so that their scores are those of the saved model.
DType ActivationType(const Experiment& config, DType parameters);

// Returns a type of the same width for the gradients. It is never F16: stages scale no loss, and
// most gradients of a mean over many tokens are too small for it.
inline DType GradientType(DType activations) {
  return activations == DType::kF16 ? DType::kBF16 : activations;
}

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_PIPELINE_ACTIVATION_TYPE_H_
