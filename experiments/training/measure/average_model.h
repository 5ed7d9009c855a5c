// The average of the workers' models: of their parameters, and of their statistics.
#ifndef EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_
#define EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_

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
    const auto honest = static_cast<int64_t>(Honest().size());
    return starling::WithMeanStatistics(replicas(), /*skip_equal=*/!exact(), model, use,
                                        {is_honest(), honest, local()});
  }
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_AVERAGE_MODEL_H_
