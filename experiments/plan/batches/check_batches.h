// The checks of batch sizes that need no data.
#ifndef EXPERIMENTS_PLAN_BATCHES_CHECK_BATCHES_H_
#define EXPERIMENTS_PLAN_BATCHES_CHECK_BATCHES_H_

#include <vector>

#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Appends what a resolved config says wrongly about batches.
void CheckBatches(const Experiment& config, std::vector<Problem>* problems);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_BATCHES_CHECK_BATCHES_H_
