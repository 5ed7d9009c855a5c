#include "experiments/recipes/recipes.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/config/nearest.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/recipes/library.h"

namespace starling {
namespace {

// Returns the first sentence of the comment at the head of `text`, on one line.
std::string SummaryOf(absl::string_view text) {
  std::string comment;
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    if (!absl::ConsumePrefix(&line, "#")) break;
    line = absl::StripAsciiWhitespace(line);
    absl::StrAppend(&comment, comment.empty() ? "" : " ", line);
    if (absl::EndsWith(line, ".")) break;
  }
  return comment.substr(0, comment.find(". "));
}

}  // namespace

const std::vector<Recipe>& Recipes() {
  static const auto* const recipes = [] {
    auto* made = new std::vector<Recipe>();
    for (const auto& [name, text] : RecipeLibrary()) made->push_back({name, text, SummaryOf(text)});
    std::sort(made->begin(), made->end(),
              [](const Recipe& a, const Recipe& b) { return a.name < b.name; });
    return made;
  }();
  return *recipes;
}

absl::Status LoadExperiment(absl::string_view file_or_recipe, Experiment* config,
                            TextLocations* locations, int* format) {
  const std::string path = UserPath(file_or_recipe);
  const auto text = ReadFile(path);
  // This comes first, because a newer format may have fields that are unknown here.
  ASSIGN_OR_RETURN(const int found, text.ok() ? FormatOfText(*text, path) : kFormatVersion);
  if (format != nullptr) *format = found;
  const absl::Status loaded = text.ok() ? ParseInFormat(found, *text, path, config, locations)
                                        : LoadText(path, config, locations);
  if (!loaded.ok() && text.ok() &&
      (HasTopField(*text, "base") || HasTopField(*text, "base_file"))) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, " is a sweep, which runs an experiment many times: starling sweep --config=",
        file_or_recipe));
  }
  if (loaded.code() != absl::StatusCode::kNotFound) return loaded;
  std::vector<std::string> names;
  for (const Recipe& recipe : Recipes()) {
    if (recipe.name == file_or_recipe) {
      return ParseText(recipe.text, absl::StrCat("recipe ", recipe.name), config, locations);
    }
    names.push_back(recipe.name);
  }
  if (Nearest(file_or_recipe, names).empty()) return loaded;
  return absl::NotFoundError(absl::StrCat("no file and no recipe \"", file_or_recipe, "\"",
                                          DidYouMean(file_or_recipe, names)));
}

bool IsRecipe(absl::string_view file_or_recipe) {
  std::error_code error;
  return !std::filesystem::exists(UserPath(file_or_recipe), error) &&
         std::any_of(Recipes().begin(), Recipes().end(),
                     [&](const Recipe& recipe) { return recipe.name == file_or_recipe; });
}

}  // namespace starling
