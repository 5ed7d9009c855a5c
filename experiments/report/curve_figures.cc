#include "experiments/report/curve_figures.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "experiments/output/line_chart.h"
#include "experiments/record/metric_names.h"

namespace starling {
namespace {

struct HorizontalAxis {
  const char *name, *label;
  std::vector<double> (*of)(const CurveGroup& group);
};

const CurveGroup* GroupWith(const Combination& combination, const std::string& metric) {
  for (const CurveGroup& group : combination.curves) {
    if (group.curves.count(metric) > 0) return &group;
  }
  return nullptr;
}

LineChart CurvesOfMetric(const Analysis& analysis, const std::string& metric,
                         const HorizontalAxis& axis) {
  LineChart chart{axis.label, MetricTitle(metric), {}};
  std::tie(chart.least, chart.most) = LimitsOfMetric(metric);
  chart.is_always_logarithmic = metric == "consensus/distance" || metric == "train/gradient_norm";
  if (analysis.grid.has_tasks()) chart.panels = analysis.grid.tasks;
  absl::string_view quantity = metric;
  const std::string on_test =
      absl::ConsumePrefix(&quantity, "validation/") ? absl::StrCat("eval/", quantity) : "";
  const std::map<size_t, size_t> styles = StylesOfMethods(analysis);
  for (const Combination& combination : analysis.combinations) {
    const CurveGroup* group = GroupWith(combination, metric);
    if (group == nullptr) continue;
    const Curve& curve = group->curves.at(metric);
    ChartSeries series{combination.label, axis.of(*group), curve.mean, curve.half_width};
    series.panel = combination.task;
    series.style = styles.at(combination.method);
    series.legend = analysis.grid.methods[combination.method];
    const CurveGroup* end = GroupWith(combination, on_test);
    if (end != nullptr && end->step.back() > group->step.back()) {
      const Curve& test = end->curves.at(on_test);
      series.test = ChartSeries::Test{axis.of(*end).back(), test.mean.back(),
                                      test.half_width.empty() ? NAN : test.half_width.back()};
    }
    chart.series.push_back(std::move(series));
  }
  return chart;
}

}  // namespace

std::map<size_t, size_t> StylesOfMethods(const Analysis& analysis) {
  const bool do_all_fit = analysis.grid.methods.size() <= kLineStyles;
  std::vector<size_t> seen(analysis.grid.tasks.size());
  std::set<std::pair<size_t, size_t>> ranks;
  for (const Combination& combination : analysis.combinations) {
    ranks.emplace(do_all_fit ? 0 : seen[combination.task]++, combination.method);
  }
  std::map<size_t, size_t> styles;
  for (const auto& [rank, method] : ranks) styles.emplace(method, styles.size());
  return styles;
}

std::vector<NamedText> CurveFigures(const Analysis& analysis) {
  std::set<std::string> metrics;
  for (const Combination& combination : analysis.combinations) {
    for (const CurveGroup& group : combination.curves) {
      for (const auto& [metric, curve] : group.curves) metrics.insert(metric);
    }
  }
  const char* seconds = !analysis.any_simulated  ? "seconds"
                        : !analysis.any_measured ? "simulated seconds"
                                                 : "seconds, simulated where the run is";
  const HorizontalAxis axes[] = {
      {"steps", "steps",
       [](const CurveGroup& group) {
         return std::vector<double>(group.step.begin(), group.step.end());
       }},
      {"seconds", seconds, [](const CurveGroup& group) { return group.seconds; }},
      {"megabytes", "MB sent per worker", [](const CurveGroup& group) { return group.megabytes; }}};
  const auto is_line = [](const ChartSeries& series) { return series.x.size() > 1 || series.test; };
  std::vector<NamedText> files;
  for (const std::string& metric : metrics) {
    // These say more about the machine than about the method.
    if (absl::StartsWith(metric, "time/")) continue;
    for (const HorizontalAxis& axis : axes) {
      const LineChart chart = CurvesOfMetric(analysis, metric, axis);
      if (std::none_of(chart.series.begin(), chart.series.end(), is_line)) continue;
      const std::string name =
          absl::StrCat(absl::StrReplaceAll(metric, {{"/", "_"}}), "_over_", axis.name);
      files.push_back({name + ".svg", LineChartSvg(chart)});
      files.push_back({name + ".csv", LineChartCsv(chart)});
    }
  }
  return files;
}

}  // namespace starling
