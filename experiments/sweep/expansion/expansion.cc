#include "experiments/sweep/expansion/expansion.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/random/random.h"
#include "core/status.h"
#include "experiments/output/combination_label.h"
#include "experiments/sweep/expansion/expander.h"
#include "experiments/sweep/expansion/field_value.h"
#include "experiments/sweep/expansion/search.h"
#include "google/protobuf/repeated_field.h"

namespace starling {
namespace {

// The values of some columns. All other columns have the values of the base.
using Point = std::map<std::string, std::string>;

std::string DrawnValue(const Axis& axis, Random* random) {
  if (axis.values_size() > 0) return axis.values(random->Below(axis.values_size()));
  const double at = random->Uniform();
  const double value = axis.log() ? axis.min() * std::pow(axis.max() / axis.min(), at)
                                  : axis.min() + at * (axis.max() - axis.min());
  return absl::StrFormat("%.4g", value);
}

// Rounds the values that were drawn for integer fields. The arm and earlier axes may choose the
// plug-in that a field belongs to.
absl::StatusOr<Point> WithIntegers(Point point, const Sweep& sweep, const SweepArm& arm,
                                   const Expander& expander) {
  if (sweep.combine() != Sweep::RANDOM) return point;
  std::vector<std::string> assignments(arm.set().begin(), arm.set().end());
  for (const Axis& axis : sweep.axis()) {
    std::string& text = point[axis.path()];
    double value = 0;
    if (axis.values().empty() && absl::SimpleAtod(text, &value)) {
      const auto config = expander.ConfigWith(assignments);
      if (!config.ok()) return point;  // The combination will be refused or dropped.
      ASSIGN_OR_RETURN(const auto* field,
                       FieldOfRange(*config, axis.path(), axis.min(), axis.max()));
      const double least = std::ceil(axis.min());
      const double most = std::floor(axis.max());
      if (field != nullptr && HoldsIntegers(*field) && value != std::round(value) &&
          least <= most) {
        text = absl::StrFormat("%.0f", std::clamp(std::round(value), least, most));
      }
    }
    assignments.push_back(absl::StrCat(axis.path(), "=", text));
  }
  return point;
}

std::vector<Point> Grid(const google::protobuf::RepeatedPtrField<Axis>& axes) {
  std::vector<Point> points = {{}};
  for (const Axis& axis : axes) {
    std::vector<Point> more;
    for (const Point& point : points) {
      for (const std::string& value : axis.values()) {
        more.push_back(point);
        more.back()[axis.path()] = value;
      }
    }
    points = std::move(more);
  }
  return points;
}

std::vector<Point> AxisPoints(const Sweep& sweep) {
  std::vector<Point> points;
  switch (sweep.combine()) {
    case Sweep::ZIP:
      for (int i = 0; i < (sweep.axis().empty() ? 1 : sweep.axis(0).values_size()); ++i) {
        points.emplace_back();
        for (const Axis& axis : sweep.axis()) points.back()[axis.path()] = axis.values(i);
      }
      return points;
    case Sweep::LIST:
      for (const Axis& axis : sweep.axis()) {
        for (const std::string& value : axis.values()) points.push_back({{axis.path(), value}});
      }
      if (points.empty()) points.emplace_back();
      return points;
    case Sweep::RANDOM:
      for (int i = 0; i < sweep.samples(); ++i) {
        Random random(StreamKey(sweep.base().seed(), Purpose::kSweep, /*worker=*/0, /*step=*/i));
        points.emplace_back();
        for (const Axis& axis : sweep.axis()) {
          points.back()[axis.path()] = DrawnValue(axis, &random);
        }
      }
      return points;
    default:
      return Grid(sweep.axis());
  }
}

std::vector<std::string> ColumnsOf(const Sweep& sweep) {
  std::vector<std::string> columns;
  if (sweep.arm_size() > 0) columns.push_back("arm");
  for (const Axis& axis : sweep.axis()) columns.push_back(axis.path());
  for (const std::string& path : TunedPaths(sweep)) columns.push_back(path);
  return columns;
}

// Counts without making anything, and as a double, which no product overflows.
double GridSize(const google::protobuf::RepeatedPtrField<Axis>& axes) {
  double size = 1;
  for (const Axis& axis : axes) size *= axis.values_size();
  return size;
}

absl::Status CheckSize(const Sweep& sweep, const std::vector<SweepArm>& arms) {
  constexpr double kMostRuns = 100000;
  const double points = sweep.combine() == Sweep::GRID
                            ? GridSize(sweep.axis())
                            : static_cast<double>(AxisPoints(sweep).size());
  double tuned = 0;
  for (const SweepArm& arm : arms) {
    tuned += SearchTrials(sweep) > 0
                 ? SearchTrials(sweep) + SearchExtensions(sweep) * ExtensionTrials(sweep)
                 : GridSize(TunedFor(arm, sweep));
  }
  double runs = points * static_cast<double>(arms.size()) * sweep.seeds();
  if (Tunes(sweep)) {
    runs += points * (tuned + 2.0 * static_cast<double>(arms.size()) * (sweep.tune_seeds() - 1));
  }
  if (runs <= kMostRuns) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      "the sweep has %.0f runs, and the limit is %.0f; use fewer values or seeds%s", runs,
      kMostRuns, sweep.combine() == Sweep::GRID ? ", or draw samples with combine: RANDOM" : ""));
}

// Returns `count` numbers from `first` on, which are added to base.seed.
std::vector<int> SeedOffsets(int first, int count) {
  std::vector<int> offsets(count);
  std::iota(offsets.begin(), offsets.end(), first);
  return offsets;
}

}  // namespace

absl::StatusOr<Expansion> ExpandSweep(const SweepDefinition& definition) {
  const Sweep& sweep = definition.sweep;
  std::vector<SweepArm> arms(sweep.arm().begin(), sweep.arm().end());
  if (arms.empty()) arms.emplace_back();
  RETURN_IF_ERROR(CheckSize(sweep, arms));
  const bool searches = SearchTrials(sweep) > 0;
  const std::vector<Point> points = AxisPoints(sweep);
  const std::vector<std::string> tuned_paths = TunedPaths(sweep);
  Expander expander(definition, ColumnsOf(sweep));
  std::vector<SweepCombination> combinations;
  for (const SweepArm& arm : arms) {
    const std::vector<Point> tuned = searches ? std::vector<Point>(1) : Grid(TunedFor(arm, sweep));
    for (const Point& drawn : points) {
      ASSIGN_OR_RETURN(const Point point, WithIntegers(drawn, sweep, arm, expander));
      for (const Point& tuning : tuned) {
        SweepCombination& combination = combinations.emplace_back();
        if (arm.has_name()) combination.values.push_back(arm.name());
        combination.assignments.assign(arm.set().begin(), arm.set().end());
        const auto choose = [&](const std::string& path, const Point& from) {
          const auto found = from.find(path);
          combination.values.push_back(found == from.end() ? "" : found->second);
          if (found == from.end()) return;
          combination.assignments.push_back(absl::StrCat(path, "=", found->second));
        };
        for (const Axis& axis : sweep.axis()) choose(axis.path(), point);
        for (const std::string& path : tuned_paths) choose(path, tuning);
      }
    }
  }
  if (searches) return ExpandTrials(definition, ColumnsOf(sweep), combinations);
  const std::vector<int> seeds =
      Tunes(sweep) ? SeedOffsets(FirstTuningSeed(sweep), 1) : SeedOffsets(0, sweep.seeds());
  for (SweepCombination& combination : combinations) {
    RETURN_IF_ERROR(expander.Add(std::move(combination), seeds));
  }
  return expander.Finish();
}

absl::StatusOr<Expansion> ExpandFinalists(const SweepDefinition& definition, const Expansion& first,
                                          const std::vector<int>& finalists) {
  const Sweep& sweep = definition.sweep;
  Expander expander(definition, first.columns);
  for (size_t i = 0; i < first.combinations.size(); ++i) {
    const bool is_finalist =
        std::find(finalists.begin(), finalists.end(), static_cast<int>(i)) != finalists.end();
    if (SearchTrials(sweep) > 0) expander.ForgetRuns();  // Its groups may share runs.
    RETURN_IF_ERROR(
        expander.Add(first.combinations[i],
                     SeedOffsets(FirstTuningSeed(sweep), is_finalist ? sweep.tune_seeds() : 1)));
  }
  return expander.Finish();
}

absl::StatusOr<Expansion> ExpandChosen(const SweepDefinition& definition, const Expansion& first,
                                       const std::vector<int>& chosen) {
  Expander expander(definition, first.columns);
  const std::vector<int> seeds = SeedOffsets(0, definition.sweep.seeds());
  for (const int index : chosen) {
    if (SearchTrials(definition.sweep) > 0) expander.ForgetRuns();
    RETURN_IF_ERROR(expander.Add(first.combinations[index], seeds));
  }
  return expander.Finish();
}

std::vector<std::vector<int>> TuningGroups(const SweepDefinition& definition,
                                           const Expansion& first) {
  std::vector<std::vector<int>> groups;
  std::map<std::vector<std::string>, size_t> known;
  const size_t fixed = first.columns.size() - TunedPaths(definition.sweep).size();
  for (size_t i = 0; i < first.combinations.size(); ++i) {
    std::vector<std::string> key = first.combinations[i].values;
    key.resize(fixed);
    const auto [group, is_new] = known.insert({std::move(key), groups.size()});
    if (is_new) groups.emplace_back();
    groups[group->second].push_back(static_cast<int>(i));
  }
  return groups;
}

Equivalents EquivalentsOf(const Sweep& sweep, const Expansion& first) {
  const size_t fixed = first.columns.size() - TunedPaths(sweep).size();
  const auto untuned = [&](std::vector<std::string> values) {
    values.resize(fixed);
    return values;
  };
  std::set<std::vector<std::string>> seen;
  for (const SweepCombination& combination : first.combinations)
    seen.insert(untuned(combination.values));
  Equivalents equivalents;
  for (const Dropped& dropped : first.dropped) {
    if (dropped.same_as.empty() || !seen.insert(untuned(dropped.values)).second) continue;
    equivalents.emplace(untuned(dropped.same_as), untuned(dropped.values));
  }
  return equivalents;
}

std::string ExpansionText(const Expansion& expansion) {
  std::vector<std::vector<std::string>> rows;
  rows.reserve(expansion.combinations.size() + expansion.dropped.size());
  for (const SweepCombination& combination : expansion.combinations)
    rows.push_back(combination.values);
  for (const Dropped& dropped : expansion.dropped) rows.push_back(dropped.values);
  rows = ShortRows(expansion.columns, std::move(rows));
  std::string text;
  for (size_t i = 0; i < expansion.combinations.size(); ++i) {
    const SweepCombination& combination = expansion.combinations[i];
    const std::string point = LabelOfShortRow(expansion.columns, rows[i]);
    absl::StrAppend(&text, point.empty() ? "base" : point, "\n");
    for (const std::string& note : combination.notes)
      absl::StrAppend(&text, "  note: ", note, "\n");
    for (const SweepRun& run : expansion.runs) {
      if (run.combination != static_cast<int>(i)) continue;
      absl::StrAppend(&text, "  ", run.id, "  seed ", run.seed, "\n");
    }
  }
  std::map<std::string, std::vector<std::string>> reasons;
  size_t row = expansion.combinations.size();
  for (const Dropped& dropped : expansion.dropped) {
    reasons[dropped.reason].push_back(LabelOfShortRow(expansion.columns, rows[row++]));
  }
  for (const auto& [reason, points] : reasons) {
    absl::StrAppend(&text, points.size(), points.size() == 1 ? " combination" : " combinations",
                    " dropped: ", reason, "\n");
    for (const std::string& point : points) absl::StrAppend(&text, "  ", point, "\n");
  }
  absl::StrAppend(&text, expansion.runs.size(), expansion.runs.size() == 1 ? " run" : " runs", ", ",
                  expansion.combinations.size(),
                  expansion.combinations.size() == 1 ? " combination\n" : " combinations\n");
  return text;
}

}  // namespace starling
