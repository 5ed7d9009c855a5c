#include "experiments/report/paper_tables.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "experiments/output/csv.h"
#include "experiments/output/line_chart.h"
#include "experiments/output/tex.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/target.h"

namespace starling {
namespace {

constexpr char kTexPreface[] =
    "% Needs \\usepackage{booktabs}. Means over seeds with 95 % intervals (Student's t).\n"
    "% A superscript k/n says that only k of n runs have a result, and -- that none has.\n";
constexpr char kTexEnd[] = "\\bottomrule\n\\end{tabular}\n";

// Returns a cell with `estimate`, which is from some of the combination's runs.
std::string EstimateCell(const Combination& combination, const MeanEstimate& estimate, bool bold) {
  const double size = std::abs(estimate.mean);
  const int magnitude = std::isnormal(size) ? static_cast<int>(std::floor(std::log10(size))) : 0;
  const int exponent = magnitude < -3 || magnitude > 5 ? magnitude : 0;
  const int decimals = exponent != 0 ? 2 : std::clamp(4 - magnitude, 0, 4);
  const auto digits = [&](double value) {
    return absl::StrFormat("%.*f", decimals, value / std::pow(10, exponent));
  };
  std::string text = digits(estimate.mean);
  if (bold) text = absl::StrCat("\\mathbf{", text, "}");
  if (estimate.interval) {
    absl::StrAppend(&text, " \\pm ", digits(estimate.interval->high - estimate.mean));
    if (exponent != 0) text = absl::StrCat("(", text, ")");
  }
  if (exponent != 0) absl::StrAppend(&text, " \\times 10^{", exponent, "}");
  if (static_cast<size_t>(estimate.count) < combination.runs.size()) {
    absl::StrAppend(&text, "\\,{}^{(", estimate.count, "/", combination.runs.size(), ")}");
  }
  return absl::StrCat("$", text, "$");
}

std::string ScoreCell(const ReportInput& input, const Combination& combination, bool bold) {
  if (combination.score.count > 0) return EstimateCell(combination, combination.score, bold);
  if (combination.left_out.count("diverged") > 0) return "diverged";
  const bool missed = combination.left_out.count(absl::StrCat("without ", input.metric)) > 0;
  return missed && IsToTarget(input.metric) ? "not reached" : "--";
}

// Returns a row of heads for each part of the tasks' labels. Neighbours share what they have in
// common.
std::string TaskHeads(const TaskGrid& grid) {
  const size_t tasks = grid.tasks.size(), levels = grid.task_parts[0].size();
  std::string text;
  for (size_t level = 0; level < levels; ++level) {
    const bool is_last = level + 1 == levels;
    std::string rules;
    if (is_last) text += "method";
    for (size_t begin = 0, end = 0; begin < tasks; begin = end) {
      const std::vector<std::string>& parts = grid.task_parts[begin];
      const auto shared = parts.begin() + static_cast<std::ptrdiff_t>(level) + 1;
      while (end < tasks && std::equal(parts.begin(), shared, grid.task_parts[end].begin())) {
        ++end;
      }
      const std::string head = TexEscaped(parts[level]);
      absl::StrAppend(&text, " & ",
                      end - begin == 1
                          ? head
                          : absl::StrCat("\\multicolumn{", end - begin, "}{c}{", head, "}"));
      absl::StrAppend(&rules, "\\cmidrule(lr){", begin + 2, "-", end + 1, "}");
    }
    absl::StrAppend(&text, " \\\\\n", is_last ? "" : rules + "\n");
  }
  return text;
}

// Returns the combinations by task, and within each in the order of the sweep.
std::map<std::pair<size_t, size_t>, const Combination*> ByTaskAndMethod(const Analysis& analysis) {
  std::map<std::pair<size_t, size_t>, const Combination*> cells;
  for (const Combination& combination : analysis.combinations) {
    cells[{combination.task, combination.method}] = &combination;
  }
  return cells;
}

std::vector<std::string> OwnModelColumns(const std::string& quantity) {
  const std::string list = "worker_" + quantity;
  return {"eval_" + quantity, list + kMeanOfWorkers, list + kWorstOfWorkers,
          list + kDeviationOfWorkers};
}

std::string OwnModelsTex(const Analysis& analysis, const std::string& quantity) {
  std::string rows;
  bool sampled = false;
  const Combination* previous = nullptr;
  for (const auto& [place, combination] : ByTaskAndMethod(analysis)) {
    if (previous == nullptr || previous->task != combination->task) {
      rows += "\\midrule\n";
      if (analysis.grid.has_tasks()) {
        absl::StrAppend(&rows, "\\multicolumn{5}{l}{\\emph{",
                        TexEscaped(analysis.grid.tasks[combination->task]), "}} \\\\\n");
      }
    }
    previous = combination;
    sampled = sampled || combination->numbers.count("worker_sample/examples") > 0;
    rows += TexEscaped(analysis.grid.methods[combination->method]);
    for (const std::string& name : OwnModelColumns(quantity)) {
      const auto found = combination->estimates.find(name);
      absl::StrAppend(&rows, " & ",
                      found == combination->estimates.end()
                          ? "--"
                          : EstimateCell(*combination, found->second, false));
    }
    rows += " \\\\\n";
  }
  return absl::StrCat(
      kTexPreface, sampled ? "% The workers' own models were evaluated on a sample.\n" : "",
      "\\begin{tabular}{lcccc}\n\\toprule\n", TexEscaped(MetricTitle("eval_" + quantity)),
      " & & \\multicolumn{3}{c}{workers' own models} \\\\\n\\cmidrule(lr){3-5}\n"
      "method & averaged model & mean & worst & deviation \\\\\n",
      rows, kTexEnd);
}

std::string OwnModelsCsv(const ReportInput& input, const Analysis& analysis,
                         const std::set<std::string>& quantities) {
  std::vector<std::string> header = input.columns;
  header.insert(header.end(), {"metric", "seeds", "mean", "low", "high"});
  std::string text = CsvRow(header);
  for (const auto& [place, combination] : ByTaskAndMethod(analysis)) {
    for (const std::string& quantity : quantities) {
      for (const std::string& name : OwnModelColumns(quantity)) {
        const auto found = combination->estimates.find(name);
        if (found == combination->estimates.end()) continue;
        const MeanEstimate& estimate = found->second;
        std::vector<std::string> row = combination->values;
        row.insert(row.end(),
                   {name, absl::StrCat(estimate.count), absl::StrFormat("%.10g", estimate.mean)});
        if (estimate.interval) {
          for (const double end : {estimate.interval->low, estimate.interval->high}) {
            row.push_back(
                absl::StrFormat("%.10g", WithinLimits(LimitsOfMetric(name), estimate.mean, end)));
          }
        }
        row.resize(header.size());
        text += CsvRow(row);
      }
    }
  }
  return text;
}

}  // namespace

std::string ComparisonTex(const ReportInput& input, const Analysis& analysis) {
  const TaskGrid& grid = analysis.grid;
  const size_t columns = grid.tasks.size();
  const std::string title = TexEscaped(MetricTitle(input.metric));
  std::string text = absl::StrCat(
      kTexPreface,
      "% Bold: better than every other result of its column (paired t tests, Holm's correction).\n",
      FamilyOfTestsTex(analysis), "\\begin{tabular}{l", std::string(columns, 'c'),
      "}\n\\toprule\n");
  if (grid.has_tasks()) {
    absl::StrAppend(&text, " & \\multicolumn{", columns, "}{c}{", title,
                    "} \\\\\n\\cmidrule(lr){2-", columns + 1, "}\n", TaskHeads(grid));
  } else {
    absl::StrAppend(&text, "method & ", title, " \\\\\n");
  }
  text += "\\midrule\n";
  std::vector<std::vector<std::string>> cells(grid.methods.size(),
                                              std::vector<std::string>(columns, "--"));
  std::set<size_t> begun;
  for (const Combination& combination : analysis.combinations) {
    const bool bold = begun.insert(combination.task).second &&
                      BestIsDistinguishable(analysis, input.larger_is_better, combination.task);
    cells[combination.method][combination.task] = ScoreCell(input, combination, bold);
  }
  for (size_t method = 0; method < cells.size(); ++method) {
    absl::StrAppend(&text, TexEscaped(grid.methods[method]), " & ",
                    absl::StrJoin(cells[method], " & "), " \\\\\n");
  }
  return text + kTexEnd;
}

std::vector<NamedText> OwnModelTables(const ReportInput& input, const Analysis& analysis) {
  std::set<std::string> quantities;
  for (const Combination& combination : analysis.combinations) {
    for (const auto& [name, estimate] : combination.estimates) {
      const WorkerStatisticName parts = ParseWorkerStatistic(name);
      if (!parts.statistic.empty()) quantities.insert(parts.quantity);
    }
  }
  if (quantities.empty()) return {};
  // The LaTeX table has room for one: that of the sweep's metric, if possible.
  std::string shown = *quantities.begin();
  for (const std::string& quantity : quantities) {
    if (absl::StrContains(input.metric, quantity)) shown = quantity;
  }
  if (quantities.count(EvaluatedQuantity(input.metric)) > 0)
    shown = EvaluatedQuantity(input.metric);
  return {{"own_models.tex", OwnModelsTex(analysis, shown)},
          {"own_models.csv", OwnModelsCsv(input, analysis, quantities)}};
}

}  // namespace starling
