// The average of the workers' models: of their parameters, and of their statistics.
#ifndef EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_
#define EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "experiments/training/measure/average_parameters.h"
#include "experiments/training/measure/mean_statistics.h"
#include "models/model.h"

namespace starling {

class AverageModel : public AverageParameters {
 public:
  using AverageParameters::AverageParameters;

  // Calls `use` while `model` has the mean of the workers' statistics, which are its floating-point
  // state, such as the running means of batch norm. Afterwards it has its own again, bit for bit.
  // Tensors that are equal on all workers are neither sent nor changed, nor are local ones.
  absl::Status WithMeanStatistics(Model* model, absl::FunctionRef<absl::Status()> use) {
    const std::vector<int> ranks = fresh_.empty() ? Honest() : fresh_;
    const bool counts = std::count(ranks.begin(), ranks.end(), replicas()->comm()->rank()) > 0;
    return starling::WithMeanStatistics(replicas(), /*skip_equal=*/!exact(), model, use,
                                        {counts, static_cast<int64_t>(ranks.size()), local()});
  }

  // From now on only the statistics of these members count, or with none those of all honest ones.
  void SetFresh(std::vector<int> ranks) { fresh_ = std::move(ranks); }

  // Returns whether the average is the mean of all that the workers' files hold.
  bool is_plain_mean() const { return is_complete() && fresh_.empty(); }

 private:
  std::vector<int> fresh_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_
