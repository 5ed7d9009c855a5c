#include "experiments/commands/arm_comparison.h"

#include <cstdio>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/status.h"
#include "experiments/output/line_chart.h"
#include "experiments/output/result_table.h"
#include "experiments/prediction/simulated_time.h"
#include "experiments/record/run_record.h"

namespace starling {
namespace {

constexpr char kLossFigure[] = "loss_over_simulated_time.svg";
constexpr char kLossFigureNumbers[] = "loss_over_simulated_time.csv";

// Breaks `text` into lines of at most 80 characters.
std::string AsParagraph(const std::string& text) {
  std::string lines, line;
  for (const absl::string_view word : absl::StrSplit(text, ' ', absl::SkipEmpty())) {
    if (!line.empty() && line.size() + 1 + word.size() > 80) {
      absl::StrAppend(&lines, std::exchange(line, ""), "\n");
    }
    absl::StrAppend(&line, line.empty() ? "" : " ", word);
  }
  return line.empty() ? lines : absl::StrCat(lines, line, "\n");
}

absl::StatusOr<TimedRun> TimeRunAt(const Job& job, const std::string& directory) {
  ASSIGN_OR_RETURN(const RunRecord record, ReadRunRecord(directory));
  return TimeRun(job.name, *job.plan, record);
}

// Returns each remark once, with the arms that it concerns unless these are `all`.
std::string RemarksText(const std::map<std::string, std::vector<std::string>>& remarks,
                        size_t all) {
  std::string text;
  for (const auto& [remark, arms] : remarks) {
    text += AsParagraph(absl::StrCat(
        remark, arms.size() == all ? "" : absl::StrCat(" (", absl::StrJoin(arms, ", "), ")"), "."));
  }
  return text;
}

// Writes the figure, and returns the lines that point to it.
std::string DrawLosses(const std::vector<TimedRun>& runs, const std::string& where,
                       const RunDirectory& root) {
  LineChart chart = LossOverSimulatedTime(runs);
  if (chart.series.empty()) return "";
  absl::Status written = root.Write(kLossFigureNumbers, LineChartCsv(chart));
  chart.x_label += where;
  written.Update(root.Write(kLossFigure, LineChartSvg(chart)));
  return absl::StrCat("\n",
                      written.ok() ? absl::StrCat("figure: ", root.File(kLossFigure))
                                   : absl::StrCat("no figure: ", written.message()),
                      "\n", AsParagraph(FastestAgainstSlowest(runs)));
}

}  // namespace

std::string CompareArms(const Jobs& arms, const RunDirectory& root) {
  std::vector<VariantResult> rows;
  std::vector<TimedRun> finished;
  std::map<std::string, std::vector<std::string>> bases, remarks;  // text -> arms
  std::string metric = "eval_loss", what = "loss", own, where;
  for (const Job& job : arms.list) {
    auto summary = ReadRunSummary(root.File(job.name));
    if (!summary.ok() || summary->status.empty()) continue;
    for (const auto& [score, name] :
         {std::pair("eval_accuracy", "accuracy"), {"eval_mrr", "MRR"}}) {
      if (summary->numbers.count(score) == 0) continue;
      metric = score;
      what = name;
    }
    if (job.config.metric_size() > 0) own = job.config.metric(0).name();
    rows.push_back({job.name, summary->status, std::move(summary->numbers), std::nullopt});
    if (!job.config.has_simulated_time()) continue;
    auto timed = TimeRunAt(job, root.File(job.name));
    if (!timed.ok()) {
      remarks[absl::StrCat("No simulated seconds: ", timed.status().message())].push_back(job.name);
      continue;
    }
    rows.back().simulated_seconds = timed->seconds;
    where = timed->link.empty() ? " on cluster " + timed->cluster
                                : absl::StrCat(", with ", timed->link, " between machines");
    bases["The simulated seconds come from " + timed->basis].push_back(job.name);
    for (const std::string& note : timed->notes) remarks["Note: " + note].push_back(job.name);
    if (summary->status == "done") finished.push_back(*std::move(timed));
  }
  if (!own.empty()) {
    metric = "eval_" + own;
    what = own;
  }
  if (arms.config.has_simulated_time()) {  // An earlier figure would contradict these tables.
    for (const char* file : {kLossFigure, kLossFigureNumbers}) std::remove(root.File(file).c_str());
  }
  return absl::StrCat(
      ResultTable(metric, rows), TrafficTable(rows), TargetTable(rows), "\n",
      AsParagraph(absl::StrCat("The ", what,
                               " is that of the average of the workers' models. The "
                               "seconds were measured on this machine, so they do not show a "
                               "method's speed on a cluster.")),
      RemarksText(bases, rows.size()), RemarksText(remarks, rows.size()),
      DrawLosses(finished, bases.size() == 1 ? where : "", root));
}

std::string SimulatedTimeText(const Job& job, const std::string& directory) {
  if (!job.config.has_simulated_time()) return "";
  const auto timed = TimeRunAt(job, directory);
  if (!timed.ok()) {
    return AsParagraph(absl::StrCat("no simulated seconds: ", timed.status().message()));
  }
  std::string text =
      AsParagraph(absl::StrFormat("%.4g simulated seconds, from %s", timed->seconds, timed->basis));
  for (const std::string& note : timed->notes) text += AsParagraph("note: " + note);
  return text;
}

}  // namespace starling
