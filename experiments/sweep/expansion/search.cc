#include "experiments/sweep/expansion/search.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/output/combination_label.h"
#include "experiments/sweep/expansion/expander.h"
#include "experiments/sweep/expansion/field_value.h"
#include "experiments/sweep/expansion/search_range.h"

namespace starling {
namespace {

// When a space counts as exhausted. Drawing a point is cheap, and planning its run is not.
constexpr int kDrawsPerTrial = 100;
constexpr int kPlansPerTrial = 8;

// A tuned field of an arm.
struct Dimension {
  Axis axis;
  int column = 0;
  std::optional<SearchRange> range;  // absent for a list of choices
};

std::vector<Dimension> DimensionsOf(const Sweep& sweep, const std::vector<std::string>& columns,
                                    const SweepCombination& combination) {
  const SweepArm* arm = &SweepArm::default_instance();
  for (const SweepArm& other : sweep.arm()) {
    if (other.name() == combination.values[0]) arm = &other;
  }
  std::vector<Dimension> dimensions;
  for (const Axis& axis : TunedFor(*arm, sweep)) {
    const auto column = std::find(columns.begin(), columns.end(), axis.path()) - columns.begin();
    dimensions.push_back({axis, static_cast<int>(column), std::nullopt});
  }
  return dimensions;
}

void Assign(const Dimension& dimension, const std::string& value, SweepCombination* combination) {
  combination->values[dimension.column] = value;
  combination->assignments.push_back(absl::StrCat(dimension.axis.path(), "=", value));
}

// Appends the combinations `chosen` of `from`, which have one run each, as all trials do at first.
void Append(const Expansion& from, const std::vector<int>& chosen, Expansion* to) {
  for (const int index : chosen) {
    to->runs.push_back(from.runs[index]);
    to->runs.back().combination = static_cast<int>(to->combinations.size());
    to->combinations.push_back(from.combinations[index]);
  }
}

void AppendAll(Expansion from, Expansion* to) {
  for (size_t i = 0; i < from.combinations.size(); ++i) Append(from, {static_cast<int>(i)}, to);
  for (Dropped& dropped : from.dropped) to->dropped.push_back(std::move(dropped));
}

// Adds a trial to `group`, unless it is dropped or the group has the same run.
absl::Status AddTrial(const Sweep& sweep, SweepCombination trial, Expander* expander,
                      Expansion* group) {
  RETURN_IF_ERROR(expander->Add(std::move(trial), {FirstTuningSeed(sweep)}));
  Expansion one = expander->Take();
  const auto is_same = [&](const SweepRun& run) { return run.id == one.runs[0].id; };
  if (one.runs.empty() || std::none_of(group->runs.begin(), group->runs.end(), is_same)) {
    AppendAll(std::move(one), group);
  }
  return absl::OkStatus();
}

absl::Status FindRanges(const Expander& expander, const SweepCombination& untuned,
                        std::vector<Dimension>* dimensions) {
  ASSIGN_OR_RETURN(const Experiment config, expander.ConfigWith(untuned.assignments));
  for (Dimension& dimension : *dimensions) {
    if (!dimension.axis.has_min()) continue;
    const std::string& path = dimension.axis.path();
    ASSIGN_OR_RETURN(const auto* field,
                     FieldOfRange(config, path, dimension.axis.min(), dimension.axis.max()));
    if (field == nullptr) {
      // Assigning to it says best what is wrong with the path.
      std::vector<std::string> assignments = untuned.assignments;
      assignments.push_back(absl::StrCat(path, "=", dimension.axis.min()));
      RETURN_IF_ERROR(expander.ConfigWith(assignments).status());
      return absl::InvalidArgumentError(absl::StrCat(path, " is no field that has a range"));
    }
    ASSIGN_OR_RETURN(dimension.range, SearchRange::Of(dimension.axis, *field));
  }
  return absl::OkStatus();
}

std::optional<SweepCombination> Draw(uint64_t seed, const std::vector<Dimension>& dimensions,
                                     int index, SweepCombination trial) {
  for (size_t d = 0; d < dimensions.size(); ++d) {
    const Dimension& dimension = dimensions[d];
    const double share = QuasiRandom(seed, static_cast<int>(d), index);
    const std::optional<std::string> value =
        dimension.range
            ? dimension.range->At(share)
            : dimension.axis.values(static_cast<int>(share * dimension.axis.values_size()));
    if (!value) return std::nullopt;
    Assign(dimension, *value, &trial);
  }
  return trial;
}

absl::StatusOr<Expansion> TrialsOf(const Sweep& sweep, const std::vector<std::string>& columns,
                                   const SweepCombination& untuned, Expander* expander) {
  Expansion group;
  SweepCombination own = untuned;
  own.is_own = true;
  RETURN_IF_ERROR(AddTrial(sweep, std::move(own), expander, &group));
  std::vector<Dimension> dimensions = DimensionsOf(sweep, columns, untuned);
  std::set<std::vector<std::string>> seen;
  if (!group.runs.empty()) {
    std::vector<std::string>& values = group.combinations[0].values;
    for (const Dimension& dimension : dimensions) {
      values[dimension.column] = ReadField(group.runs[0].config, dimension.axis.path()).text;
    }
    seen.insert(values);
  }
  if (dimensions.empty()) return group;
  if (const absl::Status found = FindRanges(*expander, untuned, &dimensions); !found.ok()) {
    if (group.runs.empty() && sweep.drop_illegal()) return group;
    const std::string label = CombinationLabel(columns, untuned.values);
    return WithContext(found, label.empty() ? "base" : label);
  }
  const int wanted = SearchTrials(sweep);
  const auto has = [&] { return static_cast<int>(group.runs.size()); };
  int plans = 0;
  for (int index = 0;
       has() < wanted && index < kDrawsPerTrial * wanted && plans < kPlansPerTrial * wanted;
       ++index) {
    std::optional<SweepCombination> trial = Draw(sweep.base().seed(), dimensions, index, untuned);
    if (!trial || !seen.insert(trial->values).second) continue;
    ++plans;
    RETURN_IF_ERROR(AddTrial(sweep, *std::move(trial), expander, &group));
  }
  if (has() > 0 && has() < wanted) {
    group.combinations[0].notes.push_back(
        absl::StrCat("the search space gives only ", has(), " of ", wanted, " distinct trials"));
  }
  return group;
}

struct FieldAtEdge {
  Dimension dimension;
  SearchRange range;
  double value = 0;  // of the winner
  int side = 0;
};

std::vector<FieldAtEdge> EdgesOf(const SweepDefinition& definition, const Expansion& trials,
                                 const std::vector<int>& group, int winner) {
  constexpr int kFirstFormatThatKeepsSigns = 6;  // Earlier sweeps must find their stored trials.
  const Sweep& sweep = definition.sweep;
  std::vector<FieldAtEdge> edges;
  if (group.size() < 2) return edges;  // A single trial shows no direction.
  const SweepCombination& best = trials.combinations[winner];
  const auto run = std::find_if(trials.runs.begin(), trials.runs.end(),
                                [&](const SweepRun& other) { return other.combination == winner; });
  for (const Dimension& dimension : DimensionsOf(sweep, trials.columns, best)) {
    const Axis& axis = dimension.axis;
    const auto* field =
        FieldOfRange(run->config, axis.path(), axis.min(), axis.max()).value_or(nullptr);
    double value = 0;
    if (!dimension.axis.has_min() || field == nullptr ||
        !absl::SimpleAtod(best.values[dimension.column], &value)) {
      continue;
    }
    auto range = SearchRange::Of(dimension.axis, *field);
    if (!range.ok()) continue;  // The trial has chosen a plug-in with other limits.
    if (definition.origin.format >= kFirstFormatThatKeepsSigns) range = range->KeepingItsSign();
    std::vector<double> drawn, extended;
    for (const int index : group) {
      const SweepCombination& trial = trials.combinations[index];
      double other = 0;
      if (!absl::SimpleAtod(trial.values[dimension.column], &other)) continue;
      if (trial.extended_column == dimension.column) {
        extended.push_back(other);
      } else if (other >= dimension.axis.min() && other <= dimension.axis.max()) {
        drawn.push_back(other);
      }
    }
    const int side = range->EdgeOf(value, drawn, extended);
    if (side != 0) edges.push_back({dimension, *range, value, side});
  }
  return edges;
}

}  // namespace

absl::StatusOr<Expansion> ExpandTrials(const SweepDefinition& definition,
                                       const std::vector<std::string>& columns,
                                       const std::vector<SweepCombination>& untuned) {
  Expander expander(definition, columns);
  Expansion trials = expander.Take();
  // Groups may share some runs. One that shares all, such as another topology under all-reduce,
  // is dropped.
  std::map<std::vector<std::string>, std::vector<std::string>> values_by_ids;
  for (const SweepCombination& combination : untuned) {
    ASSIGN_OR_RETURN(Expansion group, TrialsOf(definition.sweep, columns, combination, &expander));
    std::vector<std::string> ids;
    ids.reserve(group.runs.size());
    for (const SweepRun& run : group.runs) ids.push_back(run.id);
    const auto [same, is_new] = values_by_ids.emplace(ids, combination.values);
    if (is_new || ids.empty()) {
      AppendAll(std::move(group), &trials);
    } else {
      trials.dropped.push_back({combination.values,
                                "the same run as " + CombinationLabel(columns, same->second),
                                same->second});
    }
  }
  RETURN_IF_ERROR(CheckHasRuns(trials));
  return trials;
}

absl::StatusOr<Expansion> ExtendTrials(const SweepDefinition& definition, const Expansion& trials,
                                       const std::vector<int>& winners, int extension) {
  const Sweep& sweep = definition.sweep;
  Expander expander(definition, trials.columns);
  Expansion all = expander.Take();
  all.dropped = trials.dropped;
  const std::vector<std::vector<int>> groups = TuningGroups(definition, trials);
  for (size_t g = 0; g < groups.size(); ++g) {
    Expansion group;
    Append(trials, groups[g], &group);
    const std::vector<FieldAtEdge> edges = winners[g] < 0
                                               ? std::vector<FieldAtEdge>()
                                               : EdgesOf(definition, trials, groups[g], winners[g]);
    int left = ExtensionTrials(sweep), sharing = static_cast<int>(edges.size());
    for (const FieldAtEdge& edge : edges) {
      const int count = (left + sharing - 1) / sharing;
      --sharing;
      for (const std::string& value : edge.range.Beyond(edge.value, edge.side, count)) {
        --left;
        SweepCombination trial = trials.combinations[winners[g]];
        trial.extension = extension;
        trial.extended_column = edge.dimension.column;
        trial.is_own = false;
        Assign(edge.dimension, value, &trial);
        // Nobody has asked for these values, so an invalid one must not end the sweep.
        const absl::Status added = AddTrial(sweep, trial, &expander, &group);
        if (absl::IsInvalidArgument(added)) {
          group.dropped.push_back({trial.values, std::string(added.message())});
        } else {
          RETURN_IF_ERROR(added);
        }
      }
    }
    AppendAll(std::move(group), &all);
  }
  return all;
}

std::vector<std::string> PathsAtAnEdge(const SweepDefinition& definition, const Expansion& trials,
                                       const std::vector<int>& group, int winner) {
  std::vector<std::string> paths;
  for (const FieldAtEdge& edge : EdgesOf(definition, trials, group, winner)) {
    paths.push_back(edge.dimension.axis.path());
  }
  return paths;
}

}  // namespace starling
