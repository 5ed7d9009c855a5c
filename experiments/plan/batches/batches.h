// The batches of a training: how many examples or tokens each worker reads in a step.
#ifndef EXPERIMENTS_PLAN_BATCHES_BATCHES_H_
#define EXPERIMENTS_PLAN_BATCHES_BATCHES_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "core/config/problem.h"
#include "data/dataset.h"
#include "data/partition.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// A batch is measured either in examples or in tokens: one of the first two fields is 0.
struct BatchPlan {
  int64_t local_examples = 0;  // in the batch of one worker
  int64_t local_tokens = 0;    // in the batch of one worker at most, padding counted
  std::vector<int32_t> costs;  // the tokens of each training example, if batches are so measured
  int64_t steps_per_epoch = 0;
};

// Returns what the parts of a data set with `{worker}` are opened with (data/parts/open.h).
struct PartSource;
PartSource PartSourceOf(const Experiment& config);

// Returns the data set that a resolved config names. Plans of this process that ask for the same
// data share one data set as long as one of them lives.
absl::StatusOr<std::shared_ptr<const Dataset>> SharedDataset(const Experiment& config);

// Returns who reads which training examples of `dataset`, as the config's partition says.
absl::StatusOr<Assignment> AssignExamples(const Experiment& config, const Dataset& dataset);

// Plans the batches that a resolved and checked config asks for. `assignment` says which worker
// owns which training example of `dataset`. INVALID_ARGUMENT if the data cannot fill one batch for
// every worker, or if an example is longer than a batch.
absl::StatusOr<BatchPlan> PlanBatches(const Experiment& config, const Dataset& dataset,
                                      const Assignment& assignment, const TextLocations& locations);

// For algorithms that solve for layers: each worker reads all of its examples in every step, and so
// a step is an epoch.
BatchPlan WholeEpochs(const Dataset& dataset, int workers);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_BATCHES_BATCHES_H_
