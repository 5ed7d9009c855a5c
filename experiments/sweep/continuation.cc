#include "experiments/sweep/continuation.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <set>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "core/config/text.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/files/names.h"
#include "core/status.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/migration/hashed_text.h"
#include "experiments/recipes/recipes.h"
#include "experiments/sweep/expansion/preflight.h"

namespace starling {
namespace {

namespace fs = std::filesystem;
using Assignments = std::vector<std::string>;

// The last format that recorded what a sweep had taken from recipes, but not their names.
constexpr int kLastWithoutRecipes = 2;

Experiment TodaysRecipe(const std::string& name) {
  Experiment recipe;
  for (const Recipe& entry : Recipes()) {
    // A recipe may need plug-ins that this program lacks.
    if (entry.name == name && !ParseText(entry.text, name, &recipe).ok()) recipe.Clear();
  }
  return recipe;
}

// Returns the recipe from which an arm has taken `assignments`, as far as they show it, or nothing
// if no recipe gives such assignments.
std::optional<Experiment> RecipeOf(const Assignments& assignments, const Experiment& base) {
  Experiment recipe;
  std::vector<std::string> notes;
  for (const std::string& assignment : assignments) {
    if (!SetField(&recipe, assignment, &notes).ok()) return std::nullopt;
  }
  const Assignments again = AssignmentsFrom(recipe, base);
  const auto same_path = [](absl::string_view a, absl::string_view b) {
    return a.substr(0, a.find('=')) == b.substr(0, b.find('='));
  };
  if (!std::equal(again.begin(), again.end(), assignments.begin(), assignments.end(), same_path)) {
    return std::nullopt;
  }
  return recipe;
}

// Returns what the recipe of an arm was when `recorded` was stored, if that differs from today's.
std::optional<Experiment> EarlierArmRecipe(const RecipeUse& use, const Sweep& given,
                                           const Sweep& recorded) {
  const SweepArm& arm = given.arm(use.arm);
  const auto before =
      std::find_if(recorded.arm().begin(), recorded.arm().end(),
                   [&](const SweepArm& other) { return other.name() == arm.name(); });
  if (before == recorded.arm().end() || before->set_size() <= use.own_assignments) {
    return std::nullopt;
  }
  const auto own = before->set().end() - use.own_assignments;
  if (!std::equal(own, before->set().end(), arm.set().end() - use.own_assignments)) {
    return std::nullopt;
  }
  std::optional<Experiment> recipe = RecipeOf({before->set().begin(), own}, recorded.base());
  if (!recipe) return std::nullopt;
  // If it is one of today's recipes, it has not changed, or the user has named another one.
  const Assignments taken = AssignmentsFrom(*recipe, recorded.base());
  for (const Recipe& today : Recipes()) {
    if (AssignmentsFrom(TodaysRecipe(today.name), recorded.base()) == taken) return std::nullopt;
  }
  return recipe;
}

// The same for the recipe of the base.
std::optional<Experiment> EarlierBaseRecipe(const RecipeUse& use, const Sweep& given,
                                            const Sweep& recorded) {
  const Experiment today = TodaysRecipe(use.recipe);
  if (today.name() != recorded.base().name()) return std::nullopt;
  const auto as_recipe = [&](const Sweep& sweep) {
    Experiment recipe = sweep.base();
    for (int i = 0; i < sweep.arm_size() && !today.arm().empty(); ++i) {
      Arm* arm = recipe.add_arm();
      arm->set_name(sweep.arm(i).name());
      *arm->mutable_set() = sweep.arm(i).set();
    }
    return recipe;
  };
  Experiment before = as_recipe(recorded), now = as_recipe(given);
  ClearPaths(&before);
  ClearPaths(&now);
  if (Differences(before, now).empty()) return std::nullopt;
  return as_recipe(recorded);
}

// Returns the definition that `directory` has recorded, read as that of the user is.
absl::StatusOr<SweepDefinition> Recorded(const SweepDirectory& directory,
                                         const SweepOrigin& origin) {
  const std::string file = directory.File("sweep.textproto");
  ASSIGN_OR_RETURN(const std::string text, ReadFile(file));
  return ParseSweep(text, file, {}, &origin);
}

// `is_named` says whether the user has chosen the directory. Otherwise another base is another
// sweep, as it is after a --set.
absl::StatusOr<SweepDefinition> ReadFor(const SweepSource& source, const SweepDirectory& directory,
                                        SweepOrigin origin, bool is_named) {
  ASSIGN_OR_RETURN(SweepDefinition given,
                   ParseSweep(source.text, source.file, source.set, &origin));
  if (origin.format > kLastWithoutRecipes || given.recipe_uses.empty()) return given;
  ASSIGN_OR_RETURN(const SweepDefinition recorded, Recorded(directory, origin));
  for (const RecipeUse& use : given.recipe_uses) {
    if (origin.recipes.count(use.recipe) > 0 || (use.arm < 0 && !is_named)) continue;
    const auto earlier = use.arm < 0 ? EarlierBaseRecipe(use, given.sweep, recorded.sweep)
                                     : EarlierArmRecipe(use, given.sweep, recorded.sweep);
    if (earlier) origin.recipes[use.recipe] = PrintText(*earlier);
  }
  return ParseSweep(source.text, source.file, source.set, &origin);
}

bool HoldsSameSweep(const SweepSource& source, const SweepDirectory& directory) {
  const auto origin = directory.ReadOrigin();
  if (!origin.ok() || !*origin) return false;
  const auto given = ReadFor(source, directory, **origin, /*is_named=*/false);
  const auto recorded = Recorded(directory, **origin);
  return given.ok() && recorded.ok() &&
         ComparedTextOfSweep(PrintText(given->sweep)) ==
             ComparedTextOfSweep(PrintText(recorded->sweep));
}

absl::StatusOr<std::string> DefaultDirectory(const SweepSource& source, const std::string& parent) {
  ASSIGN_OR_RETURN(const SweepDefinition definition,
                   ParseSweep(source.text, source.file, source.set));
  Crc64 hash;
  hash.Add(HashedTextOfSweep(PrintText(definition.sweep)));
  const std::string& name = definition.sweep.name();
  const std::string ending = absl::StrFormat("%016x", hash.value()).substr(0, 6);
  const std::string prefix = absl::StrCat(parent, "/", AsFileName(name), "-");
  // A stored sweep may have its name in its path as it is.
  for (const std::string& begin : {prefix, absl::StrCat(parent, "/", name, "-")}) {
    const std::string path = begin + ending;
    std::error_code error;
    if (fs::exists(path, error)) return path;
    // New fields, defaults and recipes change the hash.
    std::set<std::string> others;
    for (fs::directory_iterator entry(fs::path(path).parent_path(), error), end;
         !error && entry != end; entry.increment(error)) {
      const std::string other = entry->path().string();
      if (other.size() == path.size() && absl::StartsWith(other, begin)) others.insert(other);
    }
    for (const std::string& other : others) {
      if (HoldsSameSweep(source, SweepDirectory(other))) return other;
    }
  }
  return prefix + ending;
}

// Says in which fields the recipes that the sweep keeps differ from today's.
std::vector<std::string> RecipeNotes(const SweepSource& source, const SweepDefinition& kept) {
  if (kept.recipe_uses.empty()) return {};
  const SweepOrigin todays{kept.origin.format, {}};
  const auto today = ParseSweep(source.text, source.file, source.set, &todays);
  std::vector<std::string> changes;
  if (!today.ok()) changes.emplace_back(today.status().message());
  for (const ConfigDifference& difference : Differences(kept.sweep, today.value_or(kept).sweep)) {
    changes.push_back(difference.text());
  }
  if (changes.empty()) return {};
  return {absl::StrCat(
      "the sweep keeps the recipes that it recorded; a new --sweep_dir takes today's, in which ",
      absl::StrJoin(changes, "; "))};
}

}  // namespace

absl::StatusOr<PlacedSweep> PlaceSweep(const SweepSource& source, const std::string& directory,
                                       const std::string& default_parent) {
  std::string path = directory;
  if (path.empty()) {
    ASSIGN_OR_RETURN(path, DefaultDirectory(source, default_parent));
  }
  const SweepDirectory place(path);
  ASSIGN_OR_RETURN(const std::optional<SweepOrigin> origin, place.ReadOrigin());
  ASSIGN_OR_RETURN(SweepDefinition definition,
                   origin ? ReadFor(source, place, *origin, /*is_named=*/!directory.empty())
                          : ParseSweep(source.text, source.file, source.set));
  std::vector<std::string> notes;
  if (origin) {
    definition.stored_runs = StoredRuns::Read(place.File("configs"));
    notes = RecipeNotes(source, definition);
  }
  definition.preflight = std::make_shared<Preflight>(
      [place](const std::string& id) { return IsFinished(place.StateOf(id)); });
  return PlacedSweep{std::move(definition), place, std::move(notes)};
}

}  // namespace starling
