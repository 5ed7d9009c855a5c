// Checks the entries `metric { ... }` of a config, without running their code.
#ifndef EXPERIMENTS_PLAN_CHECK_METRICS_H_
#define EXPERIMENTS_PLAN_CHECK_METRICS_H_

#include <vector>

#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Returns whether a user may give a metric this name: a letter, then letters, digits and '_'.
bool IsMetricWord(absl::string_view name);

// Returns whether evaluations compute `quantity` without a `metric { ... }` in the config.
bool IsBuiltInQuantity(absl::string_view quantity);

void CheckUserMetrics(const Experiment& config, std::vector<Problem>* problems);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_CHECK_METRICS_H_
