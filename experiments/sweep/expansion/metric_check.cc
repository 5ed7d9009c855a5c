#include "experiments/sweep/expansion/metric_check.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "core/status.h"
#include "experiments/plan/check_metrics.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/target.h"
#include "experiments/training/measure/evaluation_plan.h"

namespace starling {
namespace {

absl::Status CheckNameAmongOwn(const Experiment& config, absl::string_view metric) {
  std::vector<std::string> own;
  for (const Experiment::Metric& entry : config.metric()) own.push_back(entry.name());
  const std::string quantity = EvaluatedQuantity(metric);
  const bool is_unknown = !own.empty() && !quantity.empty() && !IsBuiltInQuantity(quantity) &&
                          !absl::c_linear_search(own, quantity);
  if (!is_unknown && !absl::c_linear_search(own, absl::StripPrefix(metric, "worker_"))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("runs will have no number ", metric, "; their own metrics (",
                   absl::StrJoin(own, ", "), ") have names such as eval_", own[0], ", validation/",
                   own[0], " and worker_", own[0], kWorstOfWorkers));
}

}  // namespace

absl::Status CheckMetricDirection(const Experiment& base, const Experiment& run,
                                  absl::string_view metric) {
  if (LargerIsBetter(metric, base) == LargerIsBetter(metric, run)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the sweep's base does not say as this run does whether a larger ", metric,
                   " is better; put the entry metric { name: \"", EvaluatedQuantity(metric),
                   "\" ... } into the base, and do not vary its larger_is_better"));
}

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
  RETURN_IF_ERROR(CheckNameAmongOwn(plan.config, metric));
  const bool test =
      of_workers || absl::StartsWith(metric, "eval_") || absl::StartsWith(metric, "eval/");
  const Train& train = plan.config.train();
  std::string reason;
  if (of_workers && train.has_evaluate_each_worker() && !train.evaluate_each_worker()) {
    reason = "train.evaluate_each_worker is false";
  } else if (absl::StartsWith(metric, "validation/")) {
    if (!Validates(plan) || plan.dataset->size(Split::kValidation) == 0) {
      reason = WhyNoValidation(plan);
    }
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
