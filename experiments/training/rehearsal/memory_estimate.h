// Estimates the memory of a run's vectors: parameters, gradients, optimizer state, and the buffers
// of the algorithm, the all-reduce and evaluation. Activations and data are not included.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_MEMORY_ESTIMATE_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_MEMORY_ESTIMATE_H_

#include "absl/status/statusor.h"
#include "experiments/plan/plan.h"

namespace starling {

struct MemoryEstimate {
  double copies = 0;            // of the model, in each replica
  double bytes_per_worker = 0;  // the mean over pipeline stages
};

// Returns the bytes of one copy of the parameters, over all pipeline stages.
double ModelBytes(const Plan& plan);

// Runs the plan's algorithm and optimizer for some steps on a model that is scaled down, and counts
// what they allocate. So it holds for users' plug-ins too, as far as they allocate Arenas.
absl::StatusOr<MemoryEstimate> EstimateMemory(const Plan& plan);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_MEMORY_ESTIMATE_H_
