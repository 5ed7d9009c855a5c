#include "experiments/report/tuning_figures.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/equivalents.h"
#include "experiments/output/line_chart.h"
#include "experiments/record/metric_names.h"
#include "experiments/report/curve_figures.h"

namespace starling {
namespace {

using TrialFields = std::vector<std::string>;

size_t TrialColumn(const ReportInput& input, absl::string_view name) {
  const TrialFields& header = input.trials[0];
  return std::find(header.begin(), header.end(), name) - header.begin();
}

// Returns the part of a row that names its method and its task.
TrialFields Untuned(const ReportInput& input, TrialFields row) {
  row.resize(TrialColumn(input, "trial"));
  return row;
}

double NumberOrNan(const std::string& text) {
  double value = 0;
  return absl::SimpleAtod(text, &value) && std::isfinite(value) ? value : NAN;
}

// Whether the trials also differ in a tuned field other than `column`.
bool DifferElsewhere(const ReportInput& input, const std::map<double, const TrialFields*>& trials,
                     size_t column) {
  const size_t end = TrialColumn(input, "status");
  for (size_t other = TrialColumn(input, "source") + 1; other < end; ++other) {
    for (const auto& [value, trial] : trials) {
      if (other != column && (*trial)[other] != (*trials.begin()->second)[other]) return true;
    }
  }
  return false;
}

ChartSeries SeriesOfTrials(const ReportInput& input, const std::vector<TrialFields>& trials,
                           size_t column) {
  const size_t rank = TrialColumn(input, "rank");
  std::map<double, const TrialFields*> best;
  for (const TrialFields& trial : trials) {
    const double value = NumberOrNan(trial[column]);
    if (std::isnan(value)) continue;
    const TrialFields*& so_far = best.emplace(value, &trial).first->second;
    if (NumberOrNan(trial[rank]) < NumberOrNan((*so_far)[rank])) so_far = &trial;
  }
  ChartSeries series;
  series.is_connected = !DifferElsewhere(input, best, column);
  for (const auto& [value, trial] : best) {
    if (NumberOrNan((*trial)[rank]) == 1) series.circled = series.x.size();
    series.x.push_back(value);
    series.mean.push_back(NumberOrNan((*trial)[TrialColumn(input, "n") + 1]));
  }
  return series;
}

}  // namespace

std::vector<TrialFields> ShownTrials(const ReportInput& input) {
  std::vector<TrialFields> trials;
  for (ShownRow& row :
       ShownRows(Untuned(input, input.trials[0]), {input.trials.begin() + 1, input.trials.end()},
                 input.equivalents, input.config_text)) {
    trials.push_back(std::move(row.values));
  }
  return trials;
}

std::vector<NamedText> TuningFigures(const ReportInput& input, const Analysis& analysis) {
  if (input.trials.empty() || TrialColumn(input, "n") + 1 >= input.trials[0].size()) return {};
  const TrialFields& header = input.trials[0];
  const std::string& metric = header[TrialColumn(input, "n") + 1];
  const TrialFields titles = ColumnTitles(header);
  const std::map<size_t, size_t> styles = StylesOfMethods(analysis);
  std::map<TrialFields, std::vector<TrialFields>> groups;
  for (const TrialFields& trial : ShortRows(Untuned(input, header), ShownTrials(input))) {
    groups[Untuned(input, trial)].push_back(trial);
  }
  std::vector<NamedText> files;
  for (size_t column = TrialColumn(input, "source") + 1; column < TrialColumn(input, "status");
       ++column) {
    LineChart chart{
        titles[column] == "lr" ? "learning rate" : titles[column], MetricTitle(metric), {}};
    chart.shows_trials = true;
    chart.logarithmic_from = 4;
    if (analysis.grid.has_tasks()) chart.panels = analysis.grid.tasks;
    for (const TaskGrid::Cell& cell : analysis.grid.cells) {
      ChartSeries series = SeriesOfTrials(input, groups[Untuned(input, cell.values)], column);
      if (series.x.size() < 2) continue;
      series.label = analysis.grid.methods[cell.method];
      series.legend = series.label;
      series.panel = cell.task;
      series.style = styles.at(cell.method);
      chart.series.push_back(std::move(series));
    }
    if (chart.series.empty()) continue;
    const std::string name = absl::StrReplaceAll(
        absl::StrCat(metric, "_over_tuned_", titles[column]), {{"/", "_"}, {".", "_"}});
    files.push_back({name + ".svg", LineChartSvg(chart)});
    files.push_back({name + ".csv", LineChartCsv(chart)});
  }
  return files;
}

}  // namespace starling
