// Averages a model's statistics over the workers for as long as the averaged model is in use.
#ifndef EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_
#define EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "experiments/training/collectives.h"
#include "experiments/training/measure/on_host.h"
#include "models/model.h"

namespace starling {

// Returns whether this state of a model is one that workers can average.
bool IsStatistic(absl::string_view name, const Buffer& state);

// Calls `body` with each statistic that is not `skipped`, by its number, on the host.
absl::Status ForEachStatistic(Model* model, const std::vector<bool>& skipped,
                              BrieflyOnHost::Access access, absl::FunctionRef<void(Buffer)> body);

// Whose statistics count, and which.
struct CountedStatistics {
  bool own = true;                           // whether this worker's do
  int64_t workers = 0;                       // how many workers'; 0 stands for all
  absl::Span<const std::string> local = {};  // patterns of those that are never sent
};

// Implements AverageModel::WithMeanStatistics. With `skip_equal` the workers first compare digests,
// so that constants such as masks and rotary tables are not sent.
absl::Status WithMeanStatistics(Collectives* replicas, bool skip_equal, Model* model,
                                absl::FunctionRef<absl::Status()> use,
                                const CountedStatistics& counted = {});

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_MEAN_STATISTICS_H_
