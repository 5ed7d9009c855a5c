// Tries train.workers_per_pass before the first step.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_STACK_TRIAL_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_STACK_TRIAL_H_

#include "absl/status/status.h"
#include "core/config/problem.h"
#include "experiments/plan/plan.h"

namespace starling {

// Gives two workers different parameters, batches and random streams, and makes their passes on the
// host, once alone and once as one. Returns CannotStack if the latter fails, or if losses,
// gradients or buffers differ by more than rounding can explain.
absl::Status TryStackedPass(const Plan& plan, const TextLocations& locations);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_STACK_TRIAL_H_
