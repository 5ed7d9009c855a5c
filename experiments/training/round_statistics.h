// Lets a model's statistics, such as those of batch norm, follow the communication rounds.
//
// They are averaged in each round if the algorithm asks for it, and if it hands a server's model to
// workers that were not sampled, whose statistics would belong to older parameters.
#ifndef EXPERIMENTS_TRAINING_ROUND_STATISTICS_H_
#define EXPERIMENTS_TRAINING_ROUND_STATISTICS_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "experiments/plan/plan.h"
#include "experiments/training/collectives.h"
#include "models/model.h"
#include "optim/worker.h"

namespace starling {

// One worker's part. It keeps nothing that a checkpoint would need.
class RoundStatistics {
 public:
  // Nothing is owned.
  RoundStatistics(const Plan* plan, Collectives* replicas, Model* model)
      : plan_(plan), replicas_(replicas), model_(model) {}

  // `weights` are those of BufferWeights. Until this is called, statistics are left alone.
  absl::Status Start(std::vector<double> weights);

  bool averages() const { return !weights_.empty(); }

  // Gives all members the mean over the honest ones that count in this step's mixing.
  absl::Status Average(const StepInfo& info);

  // Returns the honest members that have trained last, or nothing if nobody's statistics are stale.
  std::vector<int> Fresh(int64_t steps_done) const;

 private:
  Worker PlainWorker() const;
  bool IsShared(absl::string_view name) const;

  const Plan* const plan_;
  Collectives* const replicas_;
  Model* const model_;
  std::vector<double> weights_;  // by rank
  DType type_ = DType::kF32;     // in which statistics travel
  bool has_shared_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_ROUND_STATISTICS_H_
