// Reads and checks the definition of a sweep.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_
#define EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "experiments/record/metric_names.h"
#include "experiments/sweep/expansion/preflight.h"
#include "experiments/sweep/expansion/stored_runs.h"
#include "experiments/sweep/origin.h"
#include "experiments/sweep/sweep.pb.h"
#include "google/protobuf/repeated_field.h"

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
  StoredRuns stored_runs;                  // of the directory in which the sweep is resumed
  std::vector<std::string> upgrade_notes;  // on fields that --set drops
  std::shared_ptr<Preflight> preflight = std::make_shared<Preflight>();  // of all its stages
};

// Reads the definition `text`, which stands in `file`, and applies the changes of --set ("seeds=3",
// "base.train.max_steps=10"). Returns INVALID_ARGUMENT with a line for each problem and its place.
// `origin`, unless null, is that of the sweep that is resumed, whose defaults and recipes hold.
absl::StatusOr<SweepDefinition> ParseSweep(const std::string& text, const std::string& file,
                                           const std::vector<std::string>& set,
                                           const SweepOrigin* origin = nullptr);

// Returns the assignments by which an arm takes from `file` what `base` leaves open.
std::vector<std::string> AssignmentsFrom(Experiment file, const Experiment& base);

// Returns the paths that the sweep or any of its arms tunes, in the order of their first mention.
std::vector<std::string> TunedPaths(const Sweep& sweep);
inline bool Tunes(const Sweep& sweep) { return !TunedPaths(sweep).empty(); }

// Returns what is tuned for an arm: the sweep's fields, with the arm's values where it has some,
// and then the arm's further fields.
google::protobuf::RepeatedPtrField<Axis> TunedFor(const SweepArm& arm, const Sweep& sweep);

// The fields tune_trials, tune_extensions and tune_extension_trials with their defaults. The first
// two are 0 unless the sweep tunes by a search (search.h).
int SearchTrials(const Sweep& sweep);
int SearchExtensions(const Sweep& sweep);
int ExtensionTrials(const Sweep& sweep);

// Returns what tuning adds to base.seed. The final runs have smaller seeds.
int FirstTuningSeed(const Sweep& sweep);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_DEFINITION_H_
