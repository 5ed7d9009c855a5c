#include "data/group_numbers.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;

TEST(GroupNumbersTest, MatchesByName) {
  EXPECT_THAT(NumberedAsIn({{0, 1, 1}, {"bo", "cy"}}, {{1, 0, 2, 0}, {"ann", "cy", "di"}}),
              ElementsAre(1, 2, 3, 2));
}

TEST(GroupNumbersTest, NumbersAreNames) {
  EXPECT_THAT(NumberedAsIn({{0, 70}, {}}, {{70, 5, 0}, {}}), ElementsAre(70, 1, 0));
  EXPECT_THAT(NumberedAsIn({{0, 1}, {"7", "x"}}, {{7, 1}, {}}), ElementsAre(0, 2));
}

}  // namespace
}  // namespace starling
