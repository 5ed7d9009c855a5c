// The training batches of one worker: sampled, read and, on a partitioned graph, completed with the
// features that other workers own.
#ifndef EXPERIMENTS_TRAINING_TRAINING_BATCHES_H_
#define EXPERIMENTS_TRAINING_TRAINING_BATCHES_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "experiments/plan/plan.h"
#include "experiments/training/batch_loader.h"
#include "experiments/training/collectives.h"

namespace starling {

// Returns the loader of the worker that `all` belongs to, for at most `steps` steps. It is null if
// nothing is read, as in a simulation of time alone. `plan` and `all` must outlive it.
absl::StatusOr<std::unique_ptr<BatchLoader>> LoadTrainingBatches(const Plan* plan, Collectives* all,
                                                                 int64_t steps);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_TRAINING_BATCHES_H_
