// The recipes of this folder, which the build makes a part of the program. A user trains one by its
// name, `starling train --config=methods/choco_sgd`, from wherever the program is.
#ifndef EXPERIMENTS_RECIPES_RECIPES_H_
#define EXPERIMENTS_RECIPES_RECIPES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

struct Recipe {
  std::string name;     // the path below experiments/recipes, without ".textproto"
  std::string text;     // the experiment
  std::string summary;  // the first sentence of its comment
};

// Returns all recipes, sorted by name.
const std::vector<Recipe>& Recipes();

// Reads an experiment from a file or, if there is no such file, from the recipe of that name.
// `locations` gets the place of every value. INVALID_ARGUMENT lists what is wrong with the text, or
// says that it is a sweep. NOT_FOUND says which recipe was perhaps meant. `format`, unless null,
// gets the format in which to read the config; other errors are those of FormatOfText.
absl::Status LoadExperiment(absl::string_view file_or_recipe, Experiment* config,
                            TextLocations* locations, int* format = nullptr);

// Returns whether LoadExperiment reads a recipe, and not a file, for this name.
bool IsRecipe(absl::string_view file_or_recipe);

}  // namespace starling

#endif  // EXPERIMENTS_RECIPES_RECIPES_H_
