// Tries a user's metrics on the starting model, so that a mistake in them shows before training.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_METRIC_TRIAL_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_METRIC_TRIAL_H_

#include "absl/status/status.h"
#include "data/dataset.h"
#include "experiments/plan/plan.h"
#include "models/model.h"

namespace starling {

// `model` is bound. `data` is the plan's data set, or one part of private data. The metrics get a
// sample of each set of examples that they will get whole.
absl::Status TryUserMetrics(const Plan& plan, const Dataset& data, Model* model);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_METRIC_TRIAL_H_
