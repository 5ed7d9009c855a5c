#include "experiments/recipes/recipes.h"

#include <fstream>
#include <string>

#include "absl/strings/string_view.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::string ErrorFor(const std::string& name) {
  Experiment config;
  TextLocations locations;
  return std::string(LoadExperiment(name, &config, &locations).message());
}

TEST(Recipes, SayInOneSentenceWhatTheyAre) {
  ASSERT_FALSE(Recipes().empty());
  for (const Recipe& recipe : Recipes()) {
    EXPECT_GT(recipe.summary.size(), 10) << recipe.name;
    EXPECT_LT(recipe.summary.size(), 130) << recipe.name;
  }
}

TEST(Recipes, OfMethodsSayWhatTheyWereCheckedAgainstAndWhereTheyDepart) {
  int methods = 0;
  for (const Recipe& recipe : Recipes()) {
    const std::string folder = recipe.name.substr(0, recipe.name.find('/'));
    if (folder != "methods" && folder != "federated" && folder != "robust") continue;
    ++methods;
    for (const absl::string_view label : {"\n# Checked: ", "\n# Departs: "}) {
      const size_t begin = absl::string_view(recipe.text).find(label);
      ASSERT_NE(begin, std::string::npos) << recipe.name << " lacks a line" << label << "...";
      const size_t words = begin + label.size();
      EXPECT_GT(recipe.text.find('\n', words) - words, 10) << recipe.name << label;
    }
  }
  EXPECT_GT(methods, 30);
}

TEST(Recipes, AreProposedWhereANameIsNearlyRight) {
  EXPECT_EQ(ErrorFor("gpt2_smal"),
            "no file and no recipe \"gpt2_smal\"; did you mean \"gpt2_small\"?");
  EXPECT_EQ(ErrorFor("mine.textproto"), "cannot read mine.textproto: No such file or directory");
}

TEST(Recipes, ASweepIsNoExperiment) {
  const std::string file = testing::TempDir() + "/s.textproto";
  std::ofstream(file) << "base { workers: 4 } axis { path: 'seed' values: '1' }";
  EXPECT_EQ(ErrorFor(file), file +
                                " is a sweep, which runs an experiment many times: starling "
                                "sweep --config=" +
                                file);
}

}  // namespace
}  // namespace starling
