#include "experiments/sweep/ranking.h"

#include <set>
#include <vector>

#include "absl/algorithm/container.h"
#include "experiments/output/task_fields.h"
#include "experiments/record/metric_names.h"

namespace starling {

bool PrefersLarger(const Sweep& sweep, const std::string& metric) {
  const auto quantity = [](const std::string& name) {
    const std::string evaluated = EvaluatedQuantity(name);
    const bool is_deviation = ParseWorkerStatistic(name).statistic == kDeviationOfWorkers;
    return evaluated.empty() || is_deviation ? name : evaluated;
  };
  if (sweep.has_larger_is_better() && quantity(metric) == quantity(sweep.metric())) {
    return sweep.larger_is_better();
  }
  return LargerIsBetter(metric, sweep.base());
}

bool AreComparable(const Sweep& sweep, const Expansion& expansion, const SweepRun& a,
                   const SweepRun& b) {
  if (a.seed != b.seed) return false;
  const std::vector<std::string> tuned = TunedPaths(sweep);
  const auto task_of = [&](const SweepRun& run) {
    std::set<std::string> task;
    for (const std::string& assignment : expansion.combinations[run.combination].assignments) {
      const std::string path = assignment.substr(0, assignment.find('='));
      const bool is_task = BelongsToTask(path) || absl::c_linear_search(sweep.task_axis(), path);
      if (is_task && !absl::c_linear_search(tuned, path)) task.insert(assignment);
    }
    return task;
  };
  return task_of(a) == task_of(b);
}

}  // namespace starling
