// `verify --against_pytorch`: trains a user's module for a few steps as one worker does, and again
// in a plain PyTorch loop on the same batches. This finds what Starling gets wrong about a module,
// whatever the cause.
//
// Both use SGD, with steps of 1 % of the parameters' norm. Adam would magnify rounding errors, and
// the config's learning rate may be too small to show anything within a few steps.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_AGAINST_PYTORCH_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_AGAINST_PYTORCH_H_

#include <string>

#include "absl/status/statusor.h"
#include "experiments/plan/plan.h"

namespace starling {

// Returns a line that says what has agreed. INVALID_ARGUMENT names the first tensor that differs.
absl::StatusOr<std::string> CompareWithPytorch(const Plan& plan);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_AGAINST_PYTORCH_H_
