#include "experiments/sweep/results.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/output/columns.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/csv.h"
#include "experiments/output/result_table.h"
#include "experiments/output/statistics.h"
#include "experiments/output/task_grid.h"
#include "experiments/plan/check_metrics.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/own_models.h"
#include "experiments/record/run_record.h"
#include "experiments/record/target.h"
#include "experiments/sweep/ranking.h"

namespace starling {
namespace {

// Returns the shortest text that reads back as the same number.
std::string Number(double value) {
  char text[32];
  const std::to_chars_result end = std::to_chars(text, text + sizeof(text), value);
  CHECK(end.ec == std::errc());
  return std::string(text, end.ptr);
}
std::string Number(std::optional<double> value) { return value ? Number(*value) : ""; }

std::optional<double> Find(const std::map<std::string, double>& numbers, const std::string& name) {
  const auto found = numbers.find(name);
  return found == numbers.end() ? std::nullopt : std::optional<double>(found->second);
}

// Returns the finite values of `metric` that count for all workers together, by step.
std::map<int64_t, double> ValuesByStep(const std::string& path, const std::string& metric) {
  std::map<int64_t, double> values;
  const WorkerStatisticName name = ParseWorkerStatistic(metric);
  // A run records the statistics of a user's metric itself.
  const bool of_workers = IsBuiltInQuantity(name.quantity);
  const auto records = ReadMetrics(path, of_workers ? name.split + name.quantity : metric);
  if (!records.ok()) return values;
  if (of_workers) {
    auto curves = WorkerCurves(*records);
    for (const auto& [step, value] : curves[metric]) {
      if (std::isfinite(value)) values[step] = value;
    }
    return values;
  }
  for (const MetricRecord& record : *records) {
    const double value = ValueIn(record, metric);
    if (record.worker < 0 && std::isfinite(value)) values[record.step] = value;
  }
  return values;
}

// Returns one number of all finished runs of a combination, by seed.
std::map<uint64_t, double> BySeed(const Expansion& expansion, const std::vector<RunResultRow>& rows,
                                  int combination, const std::string& name) {
  std::map<uint64_t, double> values;
  for (size_t i = 0; i < rows.size(); ++i) {
    if (expansion.runs[i].combination != combination || !IsFinished(rows[i].state)) continue;
    const auto value = Find(rows[i].numbers, name);
    if (value) values[expansion.runs[i].seed] = *value;
  }
  return values;
}

// Returns whether `name` is a number such as steps_to_target, and some finished run of the
// combination has not reached its target. A mean over the others would flatter, so none is shown.
bool HasMissed(const Expansion& expansion, const std::vector<RunResultRow>& rows, int combination,
               const std::string& name) {
  if (!IsToTarget(name)) return false;
  for (size_t i = 0; i < rows.size(); ++i) {
    if (expansion.runs[i].combination != combination || !IsFinished(rows[i].state)) continue;
    if (!Find(rows[i].numbers, name)) return true;
  }
  return false;
}

std::vector<double> Values(const std::map<uint64_t, double>& by_seed) {
  std::vector<double> values;
  for (const auto& [seed, value] : by_seed) values.push_back(value);
  return values;
}

int CountFailed(const Expansion& expansion, const std::vector<RunResultRow>& rows,
                int combination) {
  int failed = 0;
  for (size_t i = 0; i < rows.size(); ++i) {
    failed += expansion.runs[i].combination == combination && rows[i].state == RunState::kFailed;
  }
  return failed;
}

std::string NameOf(const Expansion& expansion, size_t combination) {
  const std::string text =
      CombinationLabel(expansion.columns, expansion.combinations[combination].values);
  return text.empty() ? "base" : text;
}

TaskGrid GridOfSweep(const Sweep& sweep, const Expansion& expansion) {
  std::vector<std::vector<std::string>> rows;
  rows.reserve(expansion.combinations.size());
  for (const SweepCombination& combination : expansion.combinations) {
    rows.push_back(combination.values);
  }
  TaskGrid grid = ArrangeByTask(expansion.columns, rows, PrintText(sweep));
  for (TaskGrid::Cell& cell : grid.cells) {
    if (cell.label.empty()) cell.label = "base";
  }
  return grid;
}

// Returns the means over the finished runs of a combination.
VariantResult MeansOf(const Sweep& sweep, const Expansion& expansion,
                      const std::vector<RunResultRow>& rows, int combination) {
  std::map<std::string, std::vector<double>> values;
  VariantResult result;
  for (size_t i = 0; i < rows.size(); ++i) {
    if (expansion.runs[i].combination != combination) continue;
    result.status = std::string(RunStateName(rows[i].state));
    if (!IsFinished(rows[i].state)) continue;
    for (const auto& [name, value] : rows[i].numbers) values[name].push_back(value);
  }
  const auto missed = [&](const std::string& name) {
    return HasMissed(expansion, rows, combination, name);
  };
  for (const auto& [name, all] : values) {
    if (!missed(name)) result.numbers[name] = EstimateMean(all).mean;
  }
  const std::vector<double>& compared = values[sweep.metric()];
  if (sweep.seeds() == 1) return result;
  result.status = absl::StrCat(compared.size(), " of ", sweep.seeds());
  result.reached = absl::StrCat(values["steps_to_target"].size(), " of ", sweep.seeds());
  const auto interval = EstimateMean(compared).interval;
  if (interval && !missed(sweep.metric())) result.interval = {interval->low, interval->high};
  return result;
}

// How a combination compares with the first one of its task.
struct AgainstFirst {
  size_t combination = 0, first = 0;
  PairedDifference difference;
  std::optional<double> adjusted;  // p after Holm's correction within the task
};

std::vector<AgainstFirst> CompareWithinTasks(const Sweep& sweep, const Expansion& expansion,
                                             const std::vector<RunResultRow>& rows,
                                             const TaskGrid& grid) {
  const auto values = [&](size_t combination) -> std::map<uint64_t, double> {
    const int index = static_cast<int>(combination);
    if (HasMissed(expansion, rows, index, sweep.metric())) return {};
    return BySeed(expansion, rows, index, sweep.metric());
  };
  std::map<size_t, std::vector<size_t>> tasks;
  for (size_t c = 0; c < grid.cells.size(); ++c) tasks[grid.cells[c].task].push_back(c);
  std::vector<AgainstFirst> comparisons;
  for (const auto& [task, members] : tasks) {
    const size_t begin = comparisons.size();
    const std::map<uint64_t, double> first = values(members[0]);
    std::vector<std::optional<double>> p_values;
    for (size_t i = 1; i < members.size(); ++i) {
      comparisons.push_back({members[i], members[0], ComparePaired(values(members[i]), first), {}});
      p_values.push_back(comparisons.back().difference.p);
    }
    const std::vector<std::optional<double>> adjusted = HolmAdjusted(p_values);
    for (size_t i = 0; i < adjusted.size(); ++i) comparisons[begin + i].adjusted = adjusted[i];
  }
  return comparisons;
}

}  // namespace

std::optional<double> ReadMetric(const std::string& path, const std::string& metric) {
  if (absl::StrContains(metric, '/')) {
    const std::map<int64_t, double> values = ValuesByStep(path, metric);
    return values.empty() ? std::nullopt : std::optional<double>(values.rbegin()->second);
  }
  const auto summary = ReadRunSummary(path);
  return summary.ok() ? Find(summary->numbers, metric) : std::nullopt;
}

std::optional<double> ReadMetricAt(const std::string& path, const std::string& metric,
                                   int64_t step) {
  const std::map<int64_t, double> values = ValuesByStep(path, metric);
  const auto found = values.lower_bound(step);
  return found == values.end() ? std::nullopt : std::optional<double>(found->second);
}

std::string ReadProgress(const std::string& path) {
  const std::string metric = "train/loss";
  const auto records = ReadMetrics(path, metric, /*last_bytes=*/4096);
  if (!records.ok() || records->empty()) return "";
  const MetricRecord& last = records->back();
  return absl::StrFormat("step %d, loss %.4g", last.step, ValueIn(last, metric));
}

std::vector<RunResultRow> ReadResults(const SweepDirectory& directory, const Expansion& expansion,
                                      const std::string& metric) {
  std::vector<RunResultRow> rows;
  for (const SweepRun& run : expansion.runs) {
    RunResultRow row;
    row.state = directory.StateOf(run.id);
    const auto outcome = directory.ReadOutcome(run.id);
    if (outcome.ok() && outcome->has_value()) {
      row.reason = (*outcome)->reason;
      const std::string path = directory.RunPath(run.id);
      if (const auto summary = ReadRunSummary(path); summary.ok()) {
        row.numbers = summary->numbers;
        row.state_digest = summary->state_digest;
      }
      if (const auto value = ReadMetric(path, metric)) row.numbers[metric] = *value;
    }
    rows.push_back(std::move(row));
  }
  return rows;
}

std::string RunsCsv(const Expansion& expansion, const std::vector<RunResultRow>& rows,
                    const std::string& metric) {
  std::vector<std::string> numbers = {"eval_accuracy", "eval_loss", "wall_seconds"};
  if (std::find(numbers.begin(), numbers.end(), metric) == numbers.end()) {
    numbers.insert(numbers.begin(), metric);
  }
  std::string csv;
  std::vector<std::string> header = {"run_id", "status", "seed"};
  header.insert(header.end(), expansion.columns.begin(), expansion.columns.end());
  header.insert(header.end(), numbers.begin(), numbers.end());
  header.push_back("state_digest");
  csv += CsvRow(header);
  for (size_t i = 0; i < rows.size(); ++i) {
    const SweepRun& run = expansion.runs[i];
    std::vector<std::string> fields = {run.id, std::string(RunStateName(rows[i].state)),
                                       absl::StrCat(run.seed)};
    const auto& values = expansion.combinations[run.combination].values;
    fields.insert(fields.end(), values.begin(), values.end());
    for (const std::string& name : numbers) {
      fields.push_back(Number(Find(rows[i].numbers, name)));
    }
    fields.push_back(rows[i].state_digest);
    csv += CsvRow(fields);
  }
  return csv;
}

std::string SummaryCsv(const Sweep& sweep, const Expansion& expansion,
                       const std::vector<RunResultRow>& rows) {
  // The metric comes first, and then every number that any run has. Left out are the number of
  // workers and the target, because they are no results, and what belongs to single phases and
  // workers.
  std::vector<std::string> names = {sweep.metric()};
  bool has_target = false;
  for (const RunResultRow& row : rows) {
    for (const auto& [name, value] : row.numbers) {
      const bool is_target = absl::StartsWith(name, "target_");
      has_target = has_target || is_target;
      if (is_target || name == "workers" || absl::StrContains(name, '/')) continue;
      if (std::find(names.begin(), names.end(), name) == names.end()) names.push_back(name);
    }
  }
  std::sort(names.begin() + 1, names.end());
  std::vector<std::string> header = expansion.columns;
  header.insert(header.end(), {"n", "failed"});
  if (has_target) header.push_back("reached_target");
  for (const std::string& name : names) {
    for (const char* part : {"_mean", "_low", "_high"}) header.push_back(name + part);
  }
  std::string csv;
  csv += CsvRow(header);
  for (size_t c = 0; c < expansion.combinations.size(); ++c) {
    std::vector<std::string> fields = expansion.combinations[c].values;
    const int index = static_cast<int>(c);
    const auto values = [&](const std::string& name) {
      return Values(BySeed(expansion, rows, index, name));
    };
    std::vector<std::string> numbers;
    for (const std::string& name : names) {
      MeanEstimate mean;
      if (!HasMissed(expansion, rows, index, name)) mean = EstimateMean(values(name));
      numbers.push_back(mean.count > 0 ? Number(mean.mean) : "");
      numbers.push_back(mean.interval ? Number(mean.interval->low) : "");
      numbers.push_back(mean.interval ? Number(mean.interval->high) : "");
    }
    fields.push_back(absl::StrCat(values(sweep.metric()).size()));
    fields.push_back(absl::StrCat(CountFailed(expansion, rows, index)));
    if (has_target) fields.push_back(absl::StrCat(values("steps_to_target").size()));
    fields.insert(fields.end(), numbers.begin(), numbers.end());
    csv += CsvRow(fields);
  }
  return csv;
}

std::string DifferencesCsv(const Sweep& sweep, const Expansion& expansion,
                           const std::vector<RunResultRow>& rows) {
  const TaskGrid grid = GridOfSweep(sweep, expansion);
  std::vector<std::string> header = {
      "combination", "compared_with", "metric", "n",      "difference",
      "low",         "high",          "p",      "p_holm", "distinguishable"};
  if (grid.has_tasks()) header.push_back("task");
  header.push_back("holm_family");
  std::string csv = CsvRow(header);
  for (const AgainstFirst& comparison : CompareWithinTasks(sweep, expansion, rows, grid)) {
    const PairedDifference& paired = comparison.difference;
    const TaskGrid::Cell& cell = grid.cells[comparison.combination];
    const MeanEstimate& mean = paired.difference;
    const auto adjusted = comparison.adjusted;
    std::vector<std::string> fields = {cell.label,
                                       grid.cells[comparison.first].label,
                                       sweep.metric(),
                                       absl::StrCat(mean.count),
                                       mean.count > 0 ? Number(mean.mean) : "",
                                       mean.interval ? Number(mean.interval->low) : "",
                                       mean.interval ? Number(mean.interval->high) : "",
                                       Number(paired.p),
                                       Number(adjusted),
                                       adjusted ? (*adjusted < kSignificance ? "yes" : "no") : ""};
    if (grid.has_tasks()) fields.push_back(grid.tasks[cell.task]);
    fields.push_back("each against the first");
    csv += CsvRow(fields);
  }
  return csv;
}

std::string ResultsText(const Sweep& sweep, const Expansion& expansion,
                        const std::vector<RunResultRow>& rows) {
  std::string text =
      absl::StrCat(sweep.metric(), sweep.larger_is_better() ? " (larger" : " (smaller",
                   " is better)", sweep.seeds() > 1 ? ", means over seeds\n" : "\n");
  const TaskGrid grid = GridOfSweep(sweep, expansion);
  std::vector<VariantResult> results;
  for (size_t c = 0; c < expansion.combinations.size(); ++c) {
    results.push_back(MeansOf(sweep, expansion, rows, static_cast<int>(c)));
    results.back().name = grid.cells[c].label;
  }
  absl::StrAppend(&text, ResultTable(sweep.metric(), results), TrafficTable(results),
                  TargetTable(results));
  if (sweep.seeds() <= 1) return text;
  const std::vector<AgainstFirst> comparisons = CompareWithinTasks(sweep, expansion, rows, grid);
  if (!comparisons.empty()) {
    absl::StrAppend(&text, "\ncompared with the first", grid.has_tasks() ? " of its task" : "",
                    ", seed by seed, with Holm's correction:\n");
  }
  const auto missed = [&](size_t combination) {
    return HasMissed(expansion, rows, static_cast<int>(combination), sweep.metric());
  };
  for (const AgainstFirst& comparison : comparisons) {
    const std::string& name = grid.cells[comparison.combination].label;
    const std::string first =
        grid.has_tasks() ? grid.methods[grid.cells[comparison.first].method] : "the first";
    const std::string verdict =
        missed(comparison.first) || missed(comparison.combination)
            ? absl::StrCat(name, " and ", first,
                           " cannot be compared: ", missed(comparison.first) ? first : name,
                           " has not reached the target with every seed")
            : VerdictText(name, first, comparison.difference, comparison.adjusted,
                          sweep.larger_is_better());
    absl::StrAppend(&text, RowText("", verdict, /*column=*/4));
  }
  const auto has_rival = [](const AgainstFirst& a, const AgainstFirst& b) {
    return a.first == b.first;
  };
  if (std::adjacent_find(comparisons.begin(), comparisons.end(), has_rival) != comparisons.end()) {
    absl::StrAppend(&text, "  The correction is for these tests alone. The report corrects for\n",
                    "  its own tests, so its verdicts may differ.\n");
  }
  return text;
}

std::string LeftText(const std::vector<RunResultRow>& rows) {
  std::map<RunState, int> counts;
  for (const RunResultRow& row : rows) ++counts[row.state];
  std::string text;
  const auto tell = [&](RunState state, absl::string_view what) {
    if (counts[state] == 0) return;
    absl::StrAppend(&text, counts[state], " ", RunStateName(state), what, "\n");
  };
  tell(RunState::kFailed, ": --retry_failed runs them again");
  tell(RunState::kInterrupted, ": --resume continues them");
  tell(RunState::kPending, ": start the sweep again");
  return text;
}

std::vector<std::vector<RankedTrial>> RankTrials(const SweepDefinition& definition,
                                                 const Expansion& tuning,
                                                 const std::vector<RunResultRow>& rows) {
  const std::string& metric = definition.sweep.tune_metric();
  std::vector<RankedTrial> trials(tuning.combinations.size());
  std::vector<std::vector<double>> values(trials.size());
  for (size_t i = 0; i < rows.size(); ++i) {
    const SweepRun& run = tuning.runs[i];
    RankedTrial& trial = trials[run.combination];
    trial.combination = run.combination;
    if (trial.run_id.empty()) trial.run_id = run.id;
    const RunState state = rows[i].state;
    if (trial.state == RunState::kDone || state == RunState::kDiverged) trial.state = state;
    trial.always_diverges = trial.always_diverges && state == RunState::kDiverged;
    const auto value = Find(rows[i].numbers, metric);
    if (state == RunState::kDone && value) values[run.combination].push_back(*value);
  }
  const double sign = PrefersLarger(definition.sweep, metric) ? -1 : 1;
  const bool searches = SearchTrials(definition.sweep) > 0;
  const auto key = [&](const RankedTrial& trial) {
    const bool is_last = trial.state == RunState::kDiverged && (searches || trial.seeds == 0);
    return std::make_tuple(is_last, -trial.seeds, sign * trial.mean, trial.combination);
  };
  std::vector<std::vector<RankedTrial>> rankings;
  for (const std::vector<int>& group : TuningGroups(definition, tuning)) {
    std::vector<RankedTrial>& ranking = rankings.emplace_back();
    for (const int combination : group) {
      RankedTrial& trial = ranking.emplace_back(trials[combination]);
      trial.seeds = static_cast<int>(values[combination].size());
      if (trial.seeds > 0) trial.mean = EstimateMean(values[combination]).mean;
    }
    std::sort(ranking.begin(), ranking.end(),
              [&](const RankedTrial& a, const RankedTrial& b) { return key(a) < key(b); });
  }
  return rankings;
}

absl::StatusOr<std::vector<int>> ChooseTuned(const SweepDefinition& definition,
                                             const SweepDirectory& directory,
                                             const Expansion& tuning, size_t count) {
  const std::string& metric = definition.sweep.tune_metric();
  std::vector<int> chosen;
  for (const auto& ranking :
       RankTrials(definition, tuning, ReadResults(directory, tuning, metric))) {
    const size_t before = chosen.size();
    int first = ranking[0].combination;
    bool all_diverged = true;
    for (const RankedTrial& trial : ranking) {
      if (trial.seeds > 0 && chosen.size() - before < count) chosen.push_back(trial.combination);
      first = std::min(first, trial.combination);
      all_diverged = all_diverged && trial.always_diverges;
    }
    if (chosen.size() > before) continue;
    if (!IsToTarget(metric) && !all_diverged) {
      return absl::FailedPreconditionError(absl::StrCat(
          "nothing to choose from for ", NameOf(tuning, first), " and its other values of ",
          TunedPaths(definition.sweep)[0], ": no run is done with a value of ", metric,
          "; tune_metric names another one"));
    }
    // An arm that never reaches the target, or always diverges, still runs. The results say so.
    chosen.push_back(first);
  }
  return chosen;
}

}  // namespace starling
