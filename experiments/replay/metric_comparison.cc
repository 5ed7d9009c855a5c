#include "experiments/replay/metric_comparison.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <set>
#include <vector>

#include "absl/strings/match.h"
#include "core/status.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/run_record.h"

namespace starling {
namespace {

constexpr char kSimSeconds[] = "time/sim_seconds";

bool IsTime(const std::string& name) {
  return absl::StartsWith(name, "time/") && name != kSimSeconds;
}

bool IsOfWindow(const std::string& name) {
  return absl::StartsWith(name, "train/") || absl::StartsWith(name, kLoggedPrefix);
}

bool IsCost(const std::string& name) {
  return absl::StartsWith(name, "comm/") || name == kSimSeconds;
}

// Returns how much two values differ, relative to the larger one. It is infinite if only one of
// them is NaN.
double RelativeGap(double a, double b) {
  if (std::isnan(a) && std::isnan(b)) return 0;
  if (std::isnan(a) || std::isnan(b)) return std::numeric_limits<double>::infinity();
  return a == b ? 0 : std::abs(a - b) / std::max(std::abs(a), std::abs(b));
}

}  // namespace

absl::StatusOr<Metrics> ReadComparable(const std::string& directory) {
  ASSIGN_OR_RETURN(const std::vector<MetricRecord> records, ReadMetrics(directory));
  Metrics metrics;
  for (const MetricRecord& record : records) {
    for (const auto& [name, value] : record.values) {
      if (IsTime(name)) continue;
      // Fractions of a nanosecond depend on what the process has simulated before.
      metrics[{record.step, record.worker, name}] =
          name == kSimSeconds ? std::round(value * 1e9) / 1e9 : value;
    }
  }
  return metrics;
}

bool IsSimulated(const Metrics& metrics) {
  return std::any_of(metrics.begin(), metrics.end(),
                     [](const auto& entry) { return entry.first.name == kSimSeconds; });
}

MetricComparison Compare(const Metrics& a, const Metrics& b,
                         const MetricComparisonOptions& options) {
  const auto compared = [&](const MetricKey& key) {
    return key.step >= options.from && key.step <= options.until &&
           (options.costs || !IsCost(key.name)) && (options.windows || !IsOfWindow(key.name));
  };
  std::set<MetricKey> keys;
  for (const auto& [key, value] : a) {
    if (!options.more_in_a || b.count(key) > 0) keys.insert(key);
  }
  for (const auto& [key, value] : b) {
    if (!options.more_in_b || a.count(key) > 0) keys.insert(key);
  }
  MetricComparison comparison;
  for (const MetricKey& key : keys) {
    if (!compared(key)) continue;
    MetricDifference difference{key, std::nullopt, std::nullopt};
    if (const auto found = a.find(key); found != a.end()) difference.a = found->second;
    if (const auto found = b.find(key); found != b.end()) difference.b = found->second;
    double relative = std::numeric_limits<double>::infinity();
    if (difference.a && difference.b) relative = RelativeGap(*difference.a, *difference.b);
    ++comparison.values;
    comparison.largest = std::max(comparison.largest, relative);
    if (relative > options.tolerance && !comparison.difference) comparison.difference = difference;
  }
  return comparison;
}

}  // namespace starling
