#include "data/datasets/python/validation_cut.h"

#include <map>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::Each;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using testing::SizeIs;

TEST(ValidationCutTest, TheStrideTakesEveryTenth) {
  EXPECT_THAT(CutAtStride(35, 0.1).validation, ElementsAre(11, 23, 34));
}

TEST(ValidationCutTest, ClassesAndGroupsThatTakeTurnsAreCutInProportion) {
  std::vector<int32_t> labels;
  std::vector<int64_t> groups;
  for (int i = 0; i < 1000; ++i) {
    labels.push_back(i % 10);
    groups.push_back(i / 10 % 5);
  }
  const ValidationCut cut = CutAtRandom(1000, 0.1, labels, groups);
  std::map<int64_t, int> of_class, of_group;
  for (const int64_t i : cut.validation) {
    ++of_class[labels[i]];
    ++of_group[groups[i]];
  }
  EXPECT_THAT(cut.train, SizeIs(900));
  EXPECT_THAT(of_class, Each(Pair(testing::_, 10)));
  EXPECT_THAT(of_group, Each(Pair(testing::_, 20)));
}

TEST(ValidationCutTest, TheOnlyExampleOfAGroupOrClassIsTrainedOn) {
  EXPECT_THAT(CutAtRandom(4, 0.5, {}, {0, 1, 2, 3}).validation, IsEmpty());
  EXPECT_THAT(CutAtRandom(4, 0.5, {0, 1, 2, 3}, {}).validation, IsEmpty());
}

TEST(ValidationCutTest, WindowsLeaveAGap) {
  const ValidationCut cut = CutAtEnd(12, 0.25, /*gap=*/2, {0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1});
  EXPECT_THAT(cut.train, ElementsAre(0, 1, 2, 3, 4, 9, 10, 11));
  EXPECT_THAT(cut.validation, ElementsAre(7, 8));
}

}  // namespace
}  // namespace starling
