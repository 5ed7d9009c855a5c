// Says before a training whether mixing brings its workers together, which optim/disagreement.h
// measures.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_AGREEMENT_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_AGREEMENT_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/config/problem.h"
#include "experiments/plan/mixing_plan.h"

namespace starling {

// Returns whether workers whose disagreement changes by this factor per mixing never come together.
// For mixing with a compressor the factor is known less well, so only a clear growth counts.
bool NeverAgree(double growth, const Mixing& mixing);

// Measures the growth of the workers' disagreement with the algorithm, the topology and the
// switches of mixing of the plan, and puts it into plan->disagreement_growth. All workers take
// part, even if some of them leave during the run. If they hardly come together, plan->notes says
// so.
//
// Returns a line about it, or nothing if the algorithm takes no topology. Returns INVALID_ARGUMENT
// if the workers never come together, unless mixing.allow_divergence is set. The message gives the
// factor and, if one was found by trying, a smaller mixing.gamma that helps. `locations` say where
// the algorithm was named.
absl::StatusOr<std::string> CheckAgreement(MixingPlan* plan, const TextLocations& locations);

// Returns the factor for which CheckAgreement has returned this error, or nothing for other errors.
std::optional<double> RefusedGrowth(const absl::Status& error);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_AGREEMENT_H_
