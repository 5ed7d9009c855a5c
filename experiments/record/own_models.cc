#include "experiments/record/own_models.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "experiments/record/metric_names.h"

namespace starling {

std::map<std::string, double> WorkerStatistics(const std::string& name,
                                               const std::vector<double>& values,
                                               bool larger_is_better) {
  double mean = NAN, worst = NAN, deviation = NAN;
  if (std::all_of(values.begin(), values.end(), [](double v) { return std::isfinite(v); })) {
    const auto count = static_cast<double>(values.size());
    const auto [least, most] = std::minmax_element(values.begin(), values.end());
    // Rounding must not give equal models a deviation.
    mean = std::clamp(std::accumulate(values.begin(), values.end(), 0.0) / count, *least, *most);
    worst = larger_is_better ? *least : *most;
    double squares = 0;
    for (const double value : values) squares += (value - mean) * (value - mean);
    deviation = std::sqrt(squares / count);
  }
  return {{name + kMeanOfWorkers, mean},
          {name + kWorstOfWorkers, worst},
          {name + kDeviationOfWorkers, deviation}};
}

std::map<std::string, std::map<int64_t, double>> WorkerCurves(
    const std::vector<MetricRecord>& records) {
  std::map<std::pair<std::string, int64_t>, std::map<int, double>> evaluations;
  for (const MetricRecord& record : records) {
    if (record.worker < 0) continue;
    for (const auto& [name, value] : record.values) {
      if (!absl::StartsWith(name, "validation/") && !absl::StartsWith(name, "eval/")) continue;
      const size_t split = name.find('/') + 1;
      const std::string list = absl::StrCat(name.substr(0, split), "worker_", name.substr(split));
      evaluations[{list, record.step}][record.worker] = value;
    }
  }
  std::map<std::string, std::map<int64_t, double>> curves;
  for (const auto& [evaluation, by_worker] : evaluations) {
    std::vector<double> values;
    values.reserve(by_worker.size());
    for (const auto& [worker, value] : by_worker) values.push_back(value);
    const std::string& list = evaluation.first;
    for (const auto& [name, value] : WorkerStatistics(list, values, LargerIsBetter(list))) {
      curves[name][evaluation.second] = value;
    }
  }
  return curves;
}

}  // namespace starling
