#include "comm/live/recipes.h"

#include <cstdint>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "comm/live/properties.h"

namespace starling {
namespace {

// Every explanation has these words, between the two versions.
constexpr char kBetweenVersions[] = " of Starling, and site ";

// Returns "" if the site runs none of the `known` recipes.
std::string RecipeOf(const live::Report& report, const live::Recipes& known) {
  const auto digest = report.agreement().find(known.term());
  if (digest == report.agreement().end()) return "";
  for (const live::Recipes::Recipe& recipe : known.recipe()) {
    if (recipe.digest() == digest->second) return recipe.name();
  }
  return "";
}

std::string OptionForRecipe(const std::string& recipe) {
  return absl::StrCat(R"(set={"recipe": ")", recipe, R"("})");
}

}  // namespace

std::string RecipeToAdopt(const live::Report& applicant, const live::Report& of_reference) {
  const live::Recipes& known = applicant.recipes();
  // A site that is ahead must keep its state, which fits only its own recipe.
  const int64_t reached = of_reference.is_member() ? of_reference.made() : of_reference.step();
  if (applicant.step() > reached) return "";
  const std::string recipe = RecipeOf(of_reference, known);
  const bool is_open = absl::c_linear_search(known.adoptable(), recipe);
  return is_open && recipe != RecipeOf(applicant, known) ? recipe : "";
}

std::string ExplainRefusal(const std::string& refusal, int site, const live::Report& report,
                           int reference, const live::Report& of_reference) {
  if (absl::StrContains(refusal, kBetweenVersions)) return refusal;
  const std::string version = ReportedVersion(report);
  const std::string other_version = ReportedVersion(of_reference);
  const std::string versions = absl::StrCat("Site ", site, " has version ", version,
                                            kBetweenVersions, reference, " has ", other_version);
  const live::Recipes& known = report.has_recipes() ? report.recipes() : of_reference.recipes();
  const std::string recipe = RecipeOf(report, known);
  const std::string other_recipe = RecipeOf(of_reference, known);
  if (!recipe.empty() && !other_recipe.empty() && recipe != other_recipe) {
    // A release that lists no recipes lacks the later ones, or means others by their names.
    const std::string remedy =
        report.has_recipes()
            ? absl::StrCat(
                  "Give site ", site, " ", OptionForRecipe(other_recipe),
                  ", or begin a new run in which all sites have one version and one recipe")
            : absl::StrCat("Upgrade site ", site,
                           ", or begin a new run in which the sites of version ", other_version,
                           " have ", OptionForRecipe(recipe));
    return absl::StrCat("site ", site, " and site ", reference,
                        R"( differ in the recipe of method="auto" ()", recipe, " against ",
                        other_recipe, "). ", versions, ". ", remedy);
  }
  if (version == other_version) return refusal;
  return absl::StrCat(refusal, ". ", versions,
                      ". If their scripts are equal, install one version at both, or pass the "
                      "option that the manual's page Upgrading names for the changed default");
}

}  // namespace starling
