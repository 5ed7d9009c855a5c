// Reads and checks the definition of a sweep.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_
#define EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "experiments/sweep/expansion/stored_runs.h"
#include "experiments/sweep/origin.h"
#include "experiments/sweep/sweep.pb.h"

namespace starling {

// A place at which a definition names a recipe.
struct RecipeUse {
  std::string recipe;
  int arm = -1;             // the arm's index, or -1 for the base
  int own_assignments = 0;  // how many of the arm's last assignments are not from the recipe
};

// A definition that has been checked. Its defaults are filled in, and the base is part of it even
// if it was given as a file. The base itself keeps its unset fields, because an axis may choose
// another plug-in with other defaults.
struct SweepDefinition {
  Sweep sweep;
  TextLocations base_locations;
  SweepOrigin origin;
  std::vector<RecipeUse> recipe_uses;
  StoredRuns stored_runs;          // of the directory in which the sweep is resumed
  std::vector<std::string> notes;  // on what --set has dropped or replaced
};

// Reads the definition `text`, which stands in `file`, and applies the changes of --set ("seeds=3",
// "base.train.max_steps=10"). Returns INVALID_ARGUMENT with a line for each problem and its place.
// `origin`, unless null, is that of the sweep that is resumed, whose defaults and recipes hold.
absl::StatusOr<SweepDefinition> ParseSweep(const std::string& text, const std::string& file,
                                           const std::vector<std::string>& set,
                                           const SweepOrigin* origin = nullptr);

// Returns the assignments by which an arm takes from `file` what `base` leaves open.
std::vector<std::string> AssignmentsFrom(Experiment file, const Experiment& base);

// Returns whether larger values of the metric with this name are better.
bool LargerIsBetter(absl::string_view metric);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_
