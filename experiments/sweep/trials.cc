#include "experiments/sweep/trials.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "experiments/output/columns.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/csv.h"
#include "experiments/sweep/expansion/search.h"

namespace starling {
namespace {

using Words = std::vector<std::string>;

// The values, or names, of a trial's columns in two parts.
struct Columns {
  Columns(const Sweep& sweep, const Words& all)
      : fixed(all.begin(), all.end() - static_cast<std::ptrdiff_t>(TunedPaths(sweep).size())),
        tuned(all.begin() + static_cast<std::ptrdiff_t>(fixed.size()), all.end()) {}

  Words fixed, tuned;
};

bool Has(const std::vector<int>& list, int entry) {
  return std::find(list.begin(), list.end(), entry) != list.end();
}

std::string TrialSource(const Sweep& sweep, const SweepCombination& trial) {
  if (trial.extension > 0) return absl::StrCat("extension ", trial.extension);
  if (trial.is_own) return "own";
  return SearchTrials(sweep) > 0 ? "drawn" : "grid";
}

std::string TrialRow(const Columns& columns, const Words& between, const Words& after) {
  Words fields = columns.fixed;
  for (const Words* part : {&between, &columns.tuned, &after}) {
    fields.insert(fields.end(), part->begin(), part->end());
  }
  return CsvRow(fields);
}

std::vector<int> CombinationsOf(const std::vector<RankedTrial>& ranking) {
  std::vector<int> group;
  group.reserve(ranking.size());
  for (const RankedTrial& trial : ranking) group.push_back(trial.combination);
  std::sort(group.begin(), group.end());
  return group;
}

}  // namespace

std::string TrialsCsv(const SweepDefinition& definition, const Expansion& tuning,
                      const std::vector<RunResultRow>& rows, const std::vector<int>& chosen) {
  const Sweep& sweep = definition.sweep;
  std::string csv =
      TrialRow({sweep, tuning.columns}, {"trial", "source"},
               {"status", "n", sweep.tune_metric(), "rank", "chosen", "edge", "run_id"});
  for (const std::vector<RankedTrial>& ranking : RankTrials(definition, tuning, rows)) {
    const std::vector<int> group = CombinationsOf(ranking);
    Words lines(group.size());
    for (size_t rank = 0; rank < ranking.size(); ++rank) {
      const RankedTrial& trial = ranking[rank];
      const SweepCombination& combination = tuning.combinations[trial.combination];
      const auto at =
          std::lower_bound(group.begin(), group.end(), trial.combination) - group.begin();
      const bool is_chosen = Has(chosen, trial.combination);
      const Words edges =
          is_chosen ? PathsAtAnEdge(definition, tuning, group, trial.combination) : Words();
      lines[at] = TrialRow(
          {sweep, combination.values}, {absl::StrCat(at + 1), TrialSource(sweep, combination)},
          {std::string(RunStateName(trial.state)), absl::StrCat(trial.seeds),
           trial.seeds > 0 ? absl::StrFormat("%.10g", trial.mean) : "", absl::StrCat(rank + 1),
           is_chosen ? "yes" : "no", absl::StrJoin(edges, " "), trial.run_id});
    }
    csv += absl::StrJoin(lines, "");
  }
  return csv;
}

std::string TrialsText(const SweepDefinition& definition, const Expansion& tuning,
                       const std::vector<RunResultRow>& rows, const std::vector<int>& chosen) {
  constexpr int kColumn = 10;
  const Sweep& sweep = definition.sweep;
  const Columns names(sweep, tuning.columns);
  const auto describe = [&](const RankedTrial& trial) {
    const Columns values(sweep, tuning.combinations[trial.combination].values);
    const std::string setting = CombinationLabel(names.tuned, values.tuned);
    const bool has_value = trial.seeds > 0 && trial.state != RunState::kDiverged;
    return absl::StrCat(
        has_value ? absl::StrFormat("%.5g", trial.mean) : std::string(RunStateName(trial.state)),
        setting.empty() ? "" : " with ", setting);
  };
  std::string text = absl::StrCat("tuning by ", sweep.tune_metric(), "\n");
  for (const std::vector<RankedTrial>& ranking : RankTrials(definition, tuning, rows)) {
    const Columns values(sweep, tuning.combinations[ranking[0].combination].values);
    const std::string label = CombinationLabel(names.fixed, values.fixed);
    const auto diverged = std::count_if(ranking.begin(), ranking.end(), [](const RankedTrial& t) {
      return t.state == RunState::kDiverged;
    });
    absl::StrAppend(&text, label.empty() ? "base" : label, ": ", ranking.size(),
                    ranking.size() == 1 ? " trial" : " trials",
                    diverged == 0 ? "" : absl::StrCat(", ", diverged, " diverged"), "\n");
    std::string own, edge;
    for (const RankedTrial& trial : ranking) {
      if (tuning.combinations[trial.combination].is_own) {
        own = RowText("own", describe(trial), kColumn);
      }
      if (!Has(chosen, trial.combination)) continue;
      text += RowText("chosen", describe(trial), kColumn);
      const Words edges =
          PathsAtAnEdge(definition, tuning, CombinationsOf(ranking), trial.combination);
      if (edges.empty()) continue;
      edge = RowText("note",
                     "the best value may lie beyond those tried: " + absl::StrJoin(edges, ", "),
                     kColumn);
    }
    absl::StrAppend(&text, own, edge);
  }
  return text + "\n";
}

}  // namespace starling
