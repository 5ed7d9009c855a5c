#include "experiments/report/analysis.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <numeric>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/output/equivalents.h"
#include "experiments/output/short_values.h"
#include "experiments/record/target.h"

namespace starling {
namespace {

// About how many points all curves of a report have together, so that its page stays small.
constexpr size_t kPointsOfAll = 12000;
constexpr size_t kFewestPoints = 40, kMostPoints = 300;

// Returns at most `count` of the steps, evenly spread, with the first and the last one.
std::vector<int64_t> Thinned(const std::vector<int64_t>& steps, size_t count) {
  if (steps.size() <= count) return steps;
  std::vector<int64_t> kept;
  for (size_t i = 0; i < count; ++i) kept.push_back(steps[i * (steps.size() - 1) / (count - 1)]);
  return kept;
}

// Returns the steps at which all records have `metric`.
std::vector<int64_t> CommonSteps(const std::vector<const RunRecord*>& records,
                                 const std::string& metric) {
  std::vector<int64_t> common;
  for (size_t r = 0; r < records.size(); ++r) {
    const auto found = records[r]->metrics.find(metric);
    if (found == records[r]->metrics.end()) return {};
    std::vector<int64_t> steps, both;
    for (const auto& [step, value] : found->second) steps.push_back(step);
    std::set_intersection(steps.begin(), steps.end(), common.begin(), common.end(),
                          std::back_inserter(both));
    common = r == 0 ? steps : both;
  }
  return common;
}

double MeanOf(const std::vector<double>& values) {
  return std::accumulate(values.begin(), values.end(), 0.0) / static_cast<double>(values.size());
}

CurveGroup GroupAt(const std::vector<const RunRecord*>& records, std::vector<int64_t> steps) {
  CurveGroup group;
  group.step = std::move(steps);
  for (const int64_t step : group.step) {
    std::vector<double> seconds, megabytes;
    for (const RunRecord* record : records) {
      const Progression& progress = record->progress.at(step);
      seconds.push_back(progress.seconds);
      megabytes.push_back(progress.megabytes);
    }
    group.seconds.push_back(MeanOf(seconds));
    group.megabytes.push_back(MeanOf(megabytes));
  }
  return group;
}

Curve CurveAt(const std::vector<const RunRecord*>& records, const std::string& metric,
              const std::vector<int64_t>& steps) {
  Curve curve;
  for (const int64_t step : steps) {
    std::vector<double> values;
    for (const RunRecord* record : records) values.push_back(record->metrics.at(metric).at(step));
    const MeanEstimate estimate = EstimateMean(values);
    curve.mean.push_back(estimate.mean);
    if (!estimate.interval) continue;
    curve.half_width.push_back((estimate.interval->high - estimate.interval->low) / 2);
  }
  return curve;
}

bool KeepsOwnPace(const RunRecord& run) {
  return run.config && run.config->train().has_sync_seconds();
}

// Where workers keep their own pace, every run is measured at other steps. Returns `run` as if it
// had been measured at the steps of `like`, as far as its own measurements reach.
RunRecord AtStepsOf(const RunRecord& like, const RunRecord& run) {
  RunRecord moved;
  for (const auto& [metric, values] : run.metrics) {
    const auto steps = like.metrics.find(metric);
    if (steps == like.metrics.end()) continue;
    for (const auto& [step, value] : steps->second) {
      if (step < values.begin()->first || step > values.rbegin()->first) continue;
      moved.metrics[metric][step] = Interpolate(values, step);
    }
  }
  std::map<int64_t, double> seconds, megabytes;
  for (const auto& [step, progress] : run.progress) {
    seconds[step] = progress.seconds;
    megabytes[step] = progress.megabytes;
  }
  for (const auto& [step, progress] : like.progress) {
    moved.progress[step] = {Interpolate(seconds, step), Interpolate(megabytes, step)};
  }
  return moved;
}

std::vector<CurveGroup> CurvesOf(std::vector<const RunRecord*> records, size_t points) {
  std::vector<RunRecord> moved;
  moved.reserve(records.size());
  for (const RunRecord*& record : records) {
    if (record == records[0] || !KeepsOwnPace(*record)) continue;
    moved.push_back(AtStepsOf(*records[0], *record));
    record = &moved.back();
  }
  std::map<std::vector<int64_t>, CurveGroup> groups;
  for (const auto& [metric, values] : records[0]->metrics) {
    const std::vector<int64_t> steps = Thinned(CommonSteps(records, metric), points);
    if (steps.empty()) continue;
    auto group = groups.find(steps);
    if (group == groups.end()) group = groups.emplace(steps, GroupAt(records, steps)).first;
    group->second.curves[metric] = CurveAt(records, metric, steps);
  }
  std::vector<CurveGroup> list;
  for (auto& [steps, group] : groups) list.push_back(std::move(group));
  return list;
}

std::map<std::string, double> MeanNumbers(const std::vector<const RunRecord*>& records) {
  std::map<std::string, double> means = records[0]->summary.numbers;
  for (auto entry = means.begin(); entry != means.end();) {
    std::vector<double> values;
    for (const RunRecord* record : records) {
      const auto found = record->summary.numbers.find(entry->first);
      if (found != record->summary.numbers.end()) values.push_back(found->second);
    }
    if (values.size() < records.size()) {
      entry = means.erase(entry);
    } else {
      (entry++)->second = MeanOf(values);
    }
  }
  return means;
}

// Returns estimates of the test results among `numbers`, which all records have.
std::map<std::string, MeanEstimate> TestEstimates(const std::vector<const RunRecord*>& records,
                                                  const std::map<std::string, double>& numbers) {
  std::map<std::string, MeanEstimate> estimates;
  for (const auto& [name, mean] : numbers) {
    if (!absl::StartsWith(name, "eval_") && !absl::StartsWith(name, "worker_")) continue;
    std::vector<double> values;
    values.reserve(records.size());
    for (const RunRecord* record : records) values.push_back(record->summary.numbers.at(name));
    estimates[name] = EstimateMean(values);
  }
  return estimates;
}

std::vector<LinkTraffic> MeanLinks(const std::vector<const RunRecord*>& records) {
  std::map<std::pair<int, int>, double> sums;
  double runs = 0;
  for (const RunRecord* record : records) {
    if (record->summary.links.empty()) continue;
    ++runs;
    for (const LinkTraffic& link : record->summary.links) sums[{link.from, link.to}] += link.bytes;
  }
  std::vector<LinkTraffic> links;
  for (const auto& [ends, bytes] : sums) {
    links.push_back({ends.first, ends.second, bytes / runs});
  }
  return links;
}

// Reads the runs of the combination and fills in everything that depends on them.
absl::Status Fill(const ReportInput& input, size_t points, Combination* combination,
                  Analysis* analysis) {
  std::vector<RunRecord> records;
  std::vector<const RunRecord*> counted, begun;
  records.reserve(combination->runs.size());
  std::vector<double> scores;
  bool missed = false;  // whether a run has come to its end without a score
  for (const size_t r : combination->runs) {
    const ReportRun& run = input.runs[r];
    ASSIGN_OR_RETURN(RunRecord record, ReadRunRecord(run.directory));
    records.push_back(std::move(record));
    const RunRecord* own = &records.back();
    const std::optional<double> score = ValueOf(*own, input.metric);
    analysis->runs[r] = {score, own->summary};
    const bool done = run.status == "done";
    missed = missed || (!score && (done || run.status == "diverged" || run.status == "stopped"));
    if (done && score) {
      counted.push_back(own);
      scores.push_back(*score);
      combination->scores[run.seed] = *score;
    } else {
      ++combination->left_out[done ? absl::StrCat("without ", input.metric) : run.status];
      if (!own->metrics.empty() || !own->summary.numbers.empty()) begun.push_back(own);
    }
    if (!combination->config) combination->config = own->config;
    analysis->any_own_pace = analysis->any_own_pace || KeepsOwnPace(*own);
    if (!own->metrics.empty()) {
      (own->simulated ? analysis->any_simulated : analysis->any_measured) = true;
    }
  }
  // A mean over those seeds only that have reached their target would flatter the combination.
  if (missed && IsToTarget(input.metric)) {
    scores.clear();
    combination->scores.clear();
  }
  combination->score = EstimateMean(scores);
  combination->unfinished = counted.empty();
  const auto& shown = counted.empty() ? begun : counted;
  if (shown.empty()) return absl::OkStatus();
  combination->curves = CurvesOf(shown, points);
  combination->numbers = MeanNumbers(shown);
  if (!counted.empty()) combination->estimates = TestEstimates(counted, combination->numbers);
  combination->links = MeanLinks(shown);
  return absl::OkStatus();
}

// Compares the combinations from `begin` until before `end`.
std::vector<Comparison> CompareCombinations(const std::vector<Combination>& combinations,
                                            size_t begin, size_t end, bool all_pairs) {
  std::vector<Comparison> comparisons;
  for (size_t a = begin; a < end && (all_pairs || a == begin); ++a) {
    for (size_t b = a + 1; b < end; ++b) {
      if (combinations[a].scores.empty() || combinations[b].scores.empty()) continue;
      comparisons.push_back(
          {a, b, ComparePaired(combinations[a].scores, combinations[b].scores), std::nullopt});
    }
  }
  std::vector<std::optional<double>> p_values;
  for (const Comparison& comparison : comparisons) p_values.push_back(comparison.difference.p);
  const auto adjusted = HolmAdjusted(p_values);
  for (size_t i = 0; i < comparisons.size(); ++i) comparisons[i].p = adjusted[i];
  return comparisons;
}

// Gives the combinations their short values, labels, methods and tasks.
void NameCombinations(const ReportInput& input, Analysis* analysis) {
  std::vector<std::vector<std::string>> rows;
  rows.reserve(analysis->combinations.size());
  for (const Combination& combination : analysis->combinations) rows.push_back(combination.values);
  const std::vector<Combination> trained = std::exchange(analysis->combinations, {});
  for (ShownRow& row :
       ShownRows(input.columns, std::exchange(rows, {}), input.equivalents, input.config_text)) {
    analysis->combinations.push_back(trained[row.source]);
    rows.push_back(std::move(row.values));
  }
  analysis->grid = ArrangeByTask(input.columns, rows, input.config_text);
  const std::string title = ShortNames({input.title})[0];
  for (size_t c = 0; c < rows.size(); ++c) {
    const TaskGrid::Cell& cell = analysis->grid.cells[c];
    Combination& combination = analysis->combinations[c];
    combination.values = cell.values;
    combination.label = cell.label.empty() ? title : cell.label;
    combination.method = cell.method;
    combination.task = cell.task;
    combination.order = c;
  }
  if (rows.size() == 1 && analysis->grid.methods[0].empty()) analysis->grid.methods[0] = title;
}

void CompareInEachTask(Analysis* analysis) {
  const std::vector<Combination>& combinations = analysis->combinations;
  std::vector<size_t> sizes(analysis->grid.tasks.size()), scored(sizes.size());
  for (const Combination& combination : combinations) {
    ++sizes[combination.task];
    if (combination.score.count > 0) ++scored[combination.task];
  }
  analysis->all_pairs = *std::max_element(scored.begin(), scored.end()) <= kMostForAllPairs;
  size_t begin = 0;
  for (const size_t size : sizes) {
    const std::vector<Comparison> more =
        CompareCombinations(combinations, begin, begin + size, analysis->all_pairs);
    analysis->comparisons.insert(analysis->comparisons.end(), more.begin(), more.end());
    begin += size;
  }
}

}  // namespace

absl::StatusOr<Analysis> Analyze(const ReportInput& input) {
  Analysis analysis;
  analysis.runs.resize(input.runs.size());
  std::map<std::vector<std::string>, size_t> index;
  for (size_t r = 0; r < input.runs.size(); ++r) {
    const ReportRun& run = input.runs[r];
    if (run.values.size() != input.columns.size()) {
      return absl::InvalidArgumentError(absl::StrCat("run ", run.id, " has ", run.values.size(),
                                                     " values for ", input.columns.size(),
                                                     " columns; each column needs one"));
    }
    const auto [place, fresh] = index.emplace(run.values, analysis.combinations.size());
    if (fresh) {
      Combination combination;
      combination.values = run.values;
      analysis.combinations.push_back(std::move(combination));
    }
    analysis.combinations[place->second].runs.push_back(r);
  }
  NameCombinations(input, &analysis);
  const size_t combinations = std::max<size_t>(analysis.combinations.size(), 1);
  const size_t points = std::clamp(kPointsOfAll / combinations, kFewestPoints, kMostPoints);
  for (Combination& combination : analysis.combinations) {
    RETURN_IF_ERROR(Fill(input, points, &combination, &analysis));
  }
  std::stable_sort(analysis.combinations.begin(), analysis.combinations.end(),
                   [&](const Combination& a, const Combination& b) {
                     if (a.task != b.task) return a.task < b.task;
                     if (a.score.count == 0 || b.score.count == 0) {
                       return a.score.count > 0 && b.score.count == 0;
                     }
                     return input.larger_is_better ? a.score.mean > b.score.mean
                                                   : a.score.mean < b.score.mean;
                   });
  CompareInEachTask(&analysis);
  return analysis;
}

std::string FamilyOfTestsTex(const Analysis& analysis) {
  return absl::StrCat("% The correction is for the tests of ",
                      analysis.all_pairs ? "all pairs" : "the best result against each other one",
                      analysis.grid.has_tasks() ? " within a task" : "", ".\n");
}

bool BestIsDistinguishable(const Analysis& analysis, bool larger_is_better, size_t task) {
  size_t best = 0;
  while (best < analysis.combinations.size() && analysis.combinations[best].task != task) ++best;
  bool compared = false;
  for (const Comparison& comparison : analysis.comparisons) {
    if (comparison.a != best) continue;
    compared = true;
    if (VerdictOf(comparison.difference, comparison.p, larger_is_better) !=
        Verdict::kFirstIsBetter) {
      return false;
    }
  }
  return compared;
}

}  // namespace starling
