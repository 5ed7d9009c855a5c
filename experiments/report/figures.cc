#include "experiments/report/figures.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/csv.h"
#include "experiments/output/line_chart.h"
#include "experiments/output/svg.h"
#include "experiments/output/tex.h"
#include "experiments/record/metric_names.h"
#include "experiments/report/curve_figures.h"
#include "experiments/report/paper_tables.h"
#include "experiments/report/tuning_figures.h"

namespace starling {
namespace {

// A ranking draws at most this many rows of each task.
constexpr size_t kMostRows = 40;

// Returns a mean with as many decimals as its interval needs for two significant digits.
struct MeanDigits {
  std::string mean, half_width;
};

MeanDigits DigitsOf(const MeanEstimate& score) {
  const double half = score.interval ? score.interval->high - score.mean : 0;
  int decimals = 4;
  if (half > 0) decimals = 1 - static_cast<int>(std::floor(std::log10(half)));
  decimals = std::clamp(decimals, 0, 8);
  return {absl::StrFormat("%.*f", decimals, score.mean), absl::StrFormat("%.*f", decimals, half)};
}

// Returns the interval of a score as far as the metric can reach, or else the mean twice.
Interval PossibleInterval(const ReportInput& input, const MeanEstimate& score) {
  if (!score.interval) return {score.mean, score.mean};
  const std::pair<double, double> limits = LimitsOfMetric(input.metric);
  return {WithinLimits(limits, score.mean, score.interval->low),
          WithinLimits(limits, score.mean, score.interval->high)};
}

std::string RankingSvg(const ReportInput& input, const TaskGrid& grid,
                       const std::vector<const Combination*>& ranked) {
  constexpr double kRow = 24, kTop = 44, kPlot = 340, kValue = 150;
  size_t longest = 0;
  std::set<size_t> tasks;  // each has a row for its title
  double low = INFINITY, high = -INFINITY;
  for (const Combination* combination : ranked) {
    const Interval interval = PossibleInterval(input, combination->score);
    longest = std::max(
        {longest, grid.methods[combination->method].size(), grid.tasks[combination->task].size()});
    low = std::min(low, interval.low);
    high = std::max(high, interval.high);
    if (grid.has_tasks()) tasks.insert(combination->task);
  }
  if (IsOneValue(low, high)) {
    low -= 0.5;
    high += 0.5;
  }
  const double left = 32 + 7.2 * static_cast<double>(longest);
  const double bottom = kTop + kRow * static_cast<double>(ranked.size() + tasks.size());
  const auto at = [&](double value) { return left + kPlot * (value - low) / (high - low); };
  std::string svg = SvgHead(left + kPlot + kValue, bottom + 48);
  absl::StrAppend(&svg, SvgText(16, 24, "start", 14, "Mean and 95 % interval over seeds"));
  for (const double tick : Ticks(low, high, 6)) {
    absl::StrAppend(&svg,
                    absl::StrFormat("<line x1=\"%.1f\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" "
                                    "stroke=\"#e3e5e8\"/>\n",
                                    at(tick), at(tick), kTop, bottom),
                    SvgText(at(tick), bottom + 16, "middle", 11, absl::StrFormat("%g", tick)));
  }
  double y = kTop - kRow / 2;
  for (const Combination* combination : ranked) {
    const MeanEstimate& score = combination->score;
    const Interval interval = PossibleInterval(input, score);
    y += kRow;
    if (tasks.erase(combination->task) > 0) {
      absl::StrAppend(&svg,
                      absl::StrFormat("<line x1=\"8\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" "
                                      "stroke=\"#9aa0a6\"/>\n",
                                      left + kPlot + kValue - 8, y - 10, y - 10),
                      SvgText(8, y + 6, "start", 12, grid.tasks[combination->task]));
      y += kRow;
    }
    absl::StrAppend(&svg, SvgText(left - 10, y + 4, "end", 12, grid.methods[combination->method]));
    const MeanDigits digits = DigitsOf(score);
    std::string value = digits.mean;
    if (score.interval) {
      absl::StrAppend(&svg,
                      absl::StrFormat("<line x1=\"%.1f\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" "
                                      "stroke=\"%s\" stroke-width=\"2\"/>\n",
                                      at(interval.low), at(interval.high), y, y, SvgColour(0)));
      absl::StrAppend(&value, " ± ", digits.half_width);
    }
    absl::StrAppend(&svg,
                    absl::StrFormat("<circle cx=\"%.1f\" cy=\"%.1f\" r=\"4\" fill=\"%s\"/>\n",
                                    at(score.mean), y, SvgColour(0)),
                    SvgText(left + kPlot + 12, y + 4, "start", 12, value));
  }
  absl::StrAppend(&svg,
                  SvgText(left + kPlot / 2, bottom + 36, "middle", 12, MetricTitle(input.metric)));
  return absl::StrCat(svg, "</svg>\n");
}

std::string RankingCsv(const ReportInput& input, const Analysis& analysis) {
  std::vector<std::string> header = input.columns;
  for (const char* name : {"seeds", "mean", "deviation", "low", "high"}) header.push_back(name);
  std::string text = CsvRow(header);
  for (const Combination& combination : analysis.combinations) {
    const MeanEstimate& score = combination.score;
    if (score.count == 0) continue;
    std::vector<std::string> row = combination.values;
    row.push_back(absl::StrCat(score.count));
    row.push_back(absl::StrFormat("%.10g", score.mean));
    row.push_back(score.deviation ? absl::StrFormat("%.10g", *score.deviation) : "");
    row.push_back(score.interval ? absl::StrFormat("%.10g", PossibleInterval(input, score).low)
                                 : "");
    row.push_back(score.interval ? absl::StrFormat("%.10g", PossibleInterval(input, score).high)
                                 : "");
    absl::StrAppend(&text, CsvRow(row));
  }
  return text;
}

std::string TexMean(const MeanEstimate& score, bool bold) {
  const MeanDigits digits = DigitsOf(score);
  std::string mean = digits.mean;
  if (bold) mean = absl::StrCat("\\mathbf{", mean, "}");
  if (score.interval) absl::StrAppend(&mean, " \\pm ", digits.half_width);
  return absl::StrCat("$", mean, "$");
}

std::string TexNumber(const Combination& combination, const std::string& name, double scale) {
  const auto found = combination.numbers.find(name);
  if (found == combination.numbers.end()) return "--";
  return absl::StrFormat("%.4g", found->second * scale);
}

}  // namespace

std::vector<NamedText> Figures(const ReportInput& input, const Analysis& analysis) {
  std::vector<NamedText> files = CurveFigures(analysis);
  for (NamedText& file : TuningFigures(input, analysis)) files.push_back(std::move(file));
  std::vector<const Combination*> ranked;
  std::vector<size_t> rows(analysis.grid.tasks.size());
  for (const Combination& combination : analysis.combinations) {
    if (combination.score.count > 0 && ++rows[combination.task] <= kMostRows)
      ranked.push_back(&combination);
  }
  if (!ranked.empty()) {
    files.push_back({"ranking.svg", RankingSvg(input, analysis.grid, ranked)});
    files.push_back({"ranking.csv", RankingCsv(input, analysis)});
  }
  files.push_back({"results.tex", ResultsTex(input, analysis)});
  files.push_back({"comparison.tex", ComparisonTex(input, analysis)});
  for (NamedText& table : OwnModelTables(input, analysis)) files.push_back(std::move(table));
  return files;
}

std::string ResultsTex(const ReportInput& input, const Analysis& analysis) {
  const bool bold = BestIsDistinguishable(analysis, input.larger_is_better);
  std::vector<std::string> heads;
  for (const std::string& column : ColumnTitles(input.columns)) heads.push_back(TexEscaped(column));
  if (heads.empty()) heads.push_back("run");
  std::string text = absl::StrCat(
      "% Needs \\usepackage{booktabs}. Mean over seeds and 95 % interval (Student's t)",
      analysis.grid.has_tasks() ? "; bold: better than\n% every other row of its task (paired t "
                                  "tests, Holm's correction).\n"
      : bold ? "; bold: better than\n% every other row (paired t tests, Holm's correction).\n"
             : "; no row is\n% better than every other one (paired t tests, Holm's correction).\n");
  text += FamilyOfTestsTex(analysis);
  const char* seconds =
      analysis.any_simulated && !analysis.any_measured ? "sim_seconds" : "wall_seconds";
  absl::StrAppend(&text, "\\begin{tabular}{", std::string(heads.size(), 'l'), "rrrr}\n\\toprule\n",
                  absl::StrJoin(heads, " & "), " & ", TexEscaped(input.metric), " & seeds & ",
                  analysis.any_simulated && !analysis.any_measured ? "simulated s" : "s",
                  " & MB per worker \\\\\n\\midrule\n");
  std::set<size_t> begun;  // the tasks that have a row
  for (const Combination& combination : analysis.combinations) {
    if (combination.score.count == 0) {
      const std::string label = TexEscaped(combination.label);
      const bool missed = combination.left_out.count(absl::StrCat("without ", input.metric)) > 0;
      absl::StrAppend(
          &text, "% ", label, " is left out: ",
          missed ? absl::StrCat("not all of its runs have ", input.metric) : "no run of it is done",
          "\n");
      continue;
    }
    const bool first = begun.insert(combination.task).second;
    if (first && begun.size() > 1) absl::StrAppend(&text, "\\midrule\n");
    std::vector<std::string> cells;
    for (const std::string& value : combination.values) cells.push_back(TexEscaped(value));
    if (cells.empty()) cells.push_back(TexEscaped(combination.label));
    cells.push_back(TexMean(
        combination.score,
        first && BestIsDistinguishable(analysis, input.larger_is_better, combination.task)));
    cells.push_back(absl::StrCat(combination.score.count));
    cells.push_back(TexNumber(combination, seconds, 1));
    cells.push_back(TexNumber(combination, "bytes_sent_per_worker", 1e-6));
    absl::StrAppend(&text, absl::StrJoin(cells, " & "), " \\\\\n");
  }
  return absl::StrCat(text, "\\bottomrule\n\\end{tabular}\n");
}

}  // namespace starling
