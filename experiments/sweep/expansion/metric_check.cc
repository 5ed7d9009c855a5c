#include "experiments/sweep/expansion/metric_check.h"

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/target.h"

namespace starling {

absl::Status CheckMetric(const Plan& plan, absl::string_view metric) {
  const bool of_workers = !ParseWorkerStatistic(metric).statistic.empty();
  const absl::string_view name =
      absl::StripPrefix(absl::StripPrefix(metric, "validation/"), "eval/");
  for (const char* list : {"worker_accuracy", "worker_loss"}) {
    if (of_workers || !absl::StartsWith(name, list) || absl::StrContains(name, '/')) continue;
    const std::string stem = absl::StrCat(absl::StripSuffix(metric, name), list);
    return absl::InvalidArgumentError(absl::StrCat(
        metric, " is no single number of a run; the workers' own models are compared by ", stem,
        kMeanOfWorkers, ", ", stem, kWorstOfWorkers, " or ", stem, kDeviationOfWorkers));
  }
  const bool test =
      of_workers || absl::StartsWith(metric, "eval_") || absl::StartsWith(metric, "eval/");
  const Train& train = plan.config.train();
  std::string reason;
  if (of_workers && train.has_evaluate_each_worker() && !train.evaluate_each_worker()) {
    reason = "train.evaluate_each_worker is false";
  } else if (absl::StartsWith(metric, "validation/")) {
    reason = WhyNoValidation(plan);
  } else if (test && plan.dataset->size(Split::kTest) == 0) {
    reason = "the data set has no test examples";
  } else if (IsToTarget(metric) && !HasTarget(train)) {
    reason = "they have no target (train.target_loss, target_accuracy or target_mrr)";
  }
  if (reason.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("runs will have no ", metric, ", because ", reason,
                                                 "; compare them by another metric, such as ",
                                                 "train_loss"));
}

}  // namespace starling
