// Averages a model's statistics over the workers for as long as the averaged model is in use.
#ifndef EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_
#define EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "experiments/training/collectives.h"
#include "models/model.h"

namespace starling {

// Implements AverageModel::WithMeanStatistics. With `skip_equal` the workers first compare digests,
// so that constants such as masks and rotary tables are not sent.
absl::Status WithMeanStatistics(Collectives* replicas, bool skip_equal, Model* model,
                                absl::FunctionRef<absl::Status()> use);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_
