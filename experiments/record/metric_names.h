// What the name of a metric tells about it. A name is that of a number of a run's summary, such as
// "eval_accuracy", or of a curve, such as "validation/accuracy".
#ifndef EXPERIMENTS_RECORD_METRIC_NAMES_H_
#define EXPERIMENTS_RECORD_METRIC_NAMES_H_

#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// The beginning of the names under which a run has what its method logs.
inline constexpr char kLoggedPrefix[] = "method/";

// The endings of statistics over the workers' own models, as in "worker_accuracy_worst" and
// "validation/worker_loss_mean".
inline constexpr char kMeanOfWorkers[] = "_mean", kWorstOfWorkers[] = "_worst",
                      kDeviationOfWorkers[] = "_deviation";

// The parts of "validation/worker_loss_mean". All are empty for a name that has another form.
struct WorkerStatisticName {
  std::string split;      // "validation/" or "eval/"; empty for a number of the summary
  std::string quantity;   // "loss"
  std::string statistic;  // one of the three endings
};
WorkerStatisticName ParseWorkerStatistic(absl::string_view metric);

// Returns what an evaluation has measured for `metric`: "loss" for "eval_loss", "validation/loss"
// and "worker_loss_worst". It is empty for a name that comes from no evaluation.
std::string EvaluatedQuantity(absl::string_view metric);

// Returns whether larger values are better, as for accuracy, BLEU, MRR and hits. A deviation over
// workers is better if it is smaller.
bool LargerIsBetter(absl::string_view metric);

// The same for runs of `config`, whose own metrics say it themselves.
bool LargerIsBetter(absl::string_view metric, const Experiment& config);

// Returns the least and the largest value that `metric` can have, which may be infinite.
std::pair<double, double> LimitsOfMetric(absl::string_view metric);

// Returns the words for a caption, such as "test accuracy" or "validation loss, worst worker".
std::string MetricTitle(absl::string_view metric);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_METRIC_NAMES_H_
