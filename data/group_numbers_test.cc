#include "data/group_numbers.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;

TEST(GroupNumbersTest, MatchesByName) {
  std::vector<std::string> notes;
  EXPECT_THAT(
      NumberedAsIn({{0, 1, 1}, {"bo", "cy"}}, {{1, 0, 2, 0}, {"ann", "cy", "di"}}, "test", &notes),
      ElementsAre(1, 2, 3, 2));
  EXPECT_THAT(notes, ElementsAre(testing::HasSubstr("lacks (2, such as \"ann\")")));
}

TEST(GroupNumbersTest, NumbersAreNames) {
  std::vector<std::string> notes;
  EXPECT_THAT(NumberedAsIn({{0, 70}, {}}, {{70, 5, 0}, {}}, "test", &notes), ElementsAre(70, 1, 0));
  EXPECT_THAT(NumberedAsIn({{0, 1}, {"7", "x"}}, {{7, 1}, {}}, "test", &notes), ElementsAre(0, 2));
}

}  // namespace
}  // namespace starling
