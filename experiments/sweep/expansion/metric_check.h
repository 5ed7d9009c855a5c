// Checks that runs will have the metric by which a sweep compares them, before the first run
// starts.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_METRIC_CHECK_H_
#define EXPERIMENTS_SWEEP_EXPANSION_METRIC_CHECK_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "experiments/plan/plan.h"

namespace starling {

// Returns INVALID_ARGUMENT if `metric` comes from an evaluation and the run that `plan` describes
// will have nothing to evaluate, or if it is a number such as steps_to_target and the run has no
// target, or if it names no statistic that the workers' own models will have. The error says why.
// A run with metrics of its own must have the one that is named. Other metrics are not looked at.
absl::Status CheckMetric(const Plan& plan, absl::string_view metric);

// A sweep takes the direction of a user's metric from its base. Returns INVALID_ARGUMENT if `run`
// gives `metric` the other one.
absl::Status CheckMetricDirection(const Experiment& base, const Experiment& run,
                                  absl::string_view metric);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_METRIC_CHECK_H_
