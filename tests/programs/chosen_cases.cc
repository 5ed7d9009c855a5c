#include "tests/programs/chosen_cases.h"

#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace starling {
namespace {

// Returns a filter's patterns for the cases that are chosen, or for those that are not.
std::vector<std::string> CasePatterns(bool chosen) {
  std::vector<std::string> patterns;
  const testing::UnitTest& program = *testing::UnitTest::GetInstance();
  for (int i = 0; i < program.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *program.GetTestSuite(i);
    std::vector<std::string> cases;
    for (int j = 0; j < suite.total_test_count(); ++j) {
      const testing::TestInfo& test = *suite.GetTestInfo(j);
      if (chosen == (test.value_param() != nullptr || IsChosenTestFile(test.file()))) {
        cases.push_back(absl::StrCat(suite.name(), ".", test.name()));
      }
    }
    if (static_cast<int>(cases.size()) == suite.total_test_count()) {
      cases = {absl::StrCat(suite.name(), ".*")};
    }
    patterns.insert(patterns.end(), cases.begin(), cases.end());
  }
  return patterns;
}

}  // namespace

bool IsChosenTestFile(const char* file) {
  const char* files = std::getenv("STARLING_TEST_FILES");
  return files == nullptr ||
         absl::StrContains(absl::StrCat(":", files, ":"), absl::StrCat(":", file, ":"));
}

int RunChosenCases(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  const std::vector<std::string> chosen = CasePatterns(true), others = CasePatterns(false);
  if (chosen.empty()) {
    std::fputs("The files of $STARLING_TEST_FILES have no case in this program.\n", stderr);
    return 1;
  }
  // GoogleTest prints the filter, so the shorter form is used where the user has given none.
  std::string& filter = testing::GTEST_FLAG(filter);
  if (filter == "*") {
    filter = absl::StrJoin(chosen, ":");
  } else if (!others.empty()) {
    absl::StrAppend(&filter, absl::StrContains(filter, "-") ? ":" : "-",
                    absl::StrJoin(others, ":"));
  }
  return RUN_ALL_TESTS();
}

}  // namespace starling
