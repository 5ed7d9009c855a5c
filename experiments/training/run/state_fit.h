// Finds out before a training goes on with other settings whether its state still fits them.
#ifndef EXPERIMENTS_TRAINING_RUN_STATE_FIT_H_
#define EXPERIMENTS_TRAINING_RUN_STATE_FIT_H_

#include "absl/status/status.h"
#include "core/files/safetensors.h"
#include "experiments/plan/plan.h"

namespace starling {

// Compares the tensors that one worker has saved with the state that the workers of `plan` have:
// the parameters with their shapes, and what the optimizer and the algorithm keep. Returns
// FAILED_PRECONDITION with the first difference, such as "there is no optimizer/momentum".
// With more than kLargestRehearsedWorld workers only the parameters are compared.
absl::Status CheckStateFits(const Plan& plan, const TensorMap& saved, int format);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_STATE_FIT_H_
