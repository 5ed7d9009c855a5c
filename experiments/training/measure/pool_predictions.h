// Brings the workers' predictions for their shares of a split together.
#ifndef EXPERIMENTS_TRAINING_MEASURE_POOL_PREDICTIONS_H_
#define EXPERIMENTS_TRAINING_MEASURE_POOL_PREDICTIONS_H_

#include "absl/status/status.h"
#include "experiments/training/collectives.h"
#include "models/predictions.h"

namespace starling {

// All members call it. Afterwards the first one has the predictions of all, in the order of
// `place`, and the others have none. Members that bring predictions have different places.
absl::Status PoolPredictions(Collectives* all, int place, Predictions* predictions);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_POOL_PREDICTIONS_H_
