// Recipes change with Starling, not by the user's hand. A run that is resumed by the name of its
// recipe therefore keeps the config that it recorded.
#ifndef EXPERIMENTS_LAUNCH_RECORDED_RECIPE_H_
#define EXPERIMENTS_LAUNCH_RECORDED_RECIPE_H_

#include <string>

#include "experiments/launch/built_in_config.h"
#include "experiments/launch/options.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Returns whether `given`, the config that `options` name, is a recipe, and the one with which
// options.resumed_run was begun.
bool ResumesItsRecipe(const ConfigOptions& options, const BuiltInConfig& built_in,
                      const Experiment& given);

// Replaces what a launch has written into a recorded config, such as its backend, by what the
// recipe says.
void TakeLaunchSettings(const Experiment& recipe, Experiment* recorded);

// Returns how today's recipe trains differently from the config that `run` has recorded, or "".
// Fields that a --set of the run has changed do not count.
std::string RecipeChanges(const std::string& run, Experiment recorded, Experiment today);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_RECORDED_RECIPE_H_
