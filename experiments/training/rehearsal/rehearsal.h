// The checks of verify_mixing.h, for a plan with a model and data.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_REHEARSAL_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_REHEARSAL_H_

#include <string>

#include "absl/status/statusor.h"
#include "core/config/problem.h"
#include "experiments/plan/plan.h"

namespace starling {

// Returns what VerifyMixing does, after a line that says so if the data set is not on this machine.
// The plan then relies on what the config says about the data.
absl::StatusOr<std::string> VerifyPlan(Plan* plan, const TextLocations& locations);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_REHEARSAL_H_
