// Finds out before a training whether the model can do what the run will ask of it late: evaluate
// the examples that the data set really gives, and translate them. Without this a mistake in a
// model would show only after an epoch of training.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_TRIAL_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_TRIAL_H_

#include "absl/status/status.h"
#include "core/config/problem.h"
#include "experiments/plan/plan.h"

namespace starling {

// Makes the plan's model with its starting values and evaluates one small batch of each split that
// the run evaluates, where their shapes differ. The batch has the longest example and one more. If
// some worker will have to evaluate a single example, it has the longest only, because there are
// models that fail just then. A model that translates also translates the shortest test example.
// A user's metrics are tried too (metric_trial.h).
//
// Making a model already tries a training step on zeros. So a step on real examples is tried only
// where the data set leaves a shape open, as for images of several sizes and for sentences.
//
// This takes about as long as making the model and evaluating such a batch on one core: some
// milliseconds for small models, and 10 s for GPT-2 with its 124 million parameters. Nothing is
// tried if this machine does not have the data, or if the run computes nothing but time.
//
// Returns INVALID_ARGUMENT if the model fails, with its own words and the place in `locations`
// where it was configured. Examples that cannot be read are reported in the same way.
absl::Status TryModel(const Plan& plan, const TextLocations& locations);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_TRIAL_H_
