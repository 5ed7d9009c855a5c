#include "data/group_splits.h"

#include <cstdint>
#include <map>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using testing::SizeIs;

// Returns groups of these sizes, one after the other.
std::vector<int64_t> Blocks(const std::vector<int>& sizes) {
  std::vector<int64_t> groups;
  for (size_t i = 0; i < sizes.size(); ++i) groups.insert(groups.end(), sizes[i], int64_t(i));
  return groups;
}

template <typename T>
std::map<T, int> Tally(const std::vector<int64_t>& rows, const std::vector<T>& values) {
  std::map<T, int> counts;
  for (const int64_t row : rows) ++counts[values[row]];
  return counts;
}

TEST(GroupSplitsTest, EveryGroupGivesItsEnd) {
  const RowsBySplit splits = SplitAtEndsOfGroups(Blocks({20, 10}), 3, 3);
  EXPECT_THAT(splits[0], SizeIs(24));
  EXPECT_THAT(splits[1], ElementsAre(16, 17, 28));
  EXPECT_THAT(splits[2], ElementsAre(18, 19, 29));
  EXPECT_THAT(SplitAtEndsOfGroups({7, -1, 7, -1, 7, -1}, 0, 2),
              ElementsAre(ElementsAre(0, 1, 2, 3), IsEmpty(), ElementsAre(4, 5)));
}

TEST(GroupSplitsTest, TinyGroupsKeepATrainingExample) {
  const std::vector<int64_t> groups = Blocks({1, 2, 1, 1, 3, 2, 1, 20, 1, 2, 1});
  for (const int64_t held : {0, 3, 17}) {
    for (const RowsBySplit& splits :
         {SplitAtEndsOfGroups(groups, held, held), SplitEvenlyInGroups(groups, {}, held, held)}) {
      EXPECT_THAT(Tally(splits[0], groups), SizeIs(11));
      EXPECT_EQ(splits[0].size() + splits[1].size() + splits[2].size(), groups.size());
    }
  }
}

TEST(GroupSplitsTest, TheFractionsOfSmallGroupsAddUp) {
  EXPECT_THAT(SplitAtEndsOfGroups(Blocks(std::vector<int>(100, 2)), 20, 20),
              ElementsAre(SizeIs(160), SizeIs(20), SizeIs(20)));
}

TEST(GroupSplitsTest, SmallGroupsThatAreSortedByClassGiveAllClasses) {
  const std::vector<int64_t> groups = Blocks(std::vector<int>(60, 5));
  std::vector<int32_t> labels(300);
  for (int i = 0; i < 300; ++i) labels[i] = i % 5;
  EXPECT_TRUE(EndsOfGroupsAreBiased(SplitAtEndsOfGroups(groups, 30, 30), groups, labels));
  const RowsBySplit splits = SplitEvenlyInGroups(groups, labels, 30, 30);
  EXPECT_THAT(Tally(splits[0], groups), SizeIs(60));
  EXPECT_THAT(Tally(splits[2], labels), SizeIs(5));
}

TEST(GroupSplitsTest, NoticesAnOrderThatOnlyTheGroupsShow) {
  for (const int size : {6, 100}) {
    const std::vector<int64_t> groups = Blocks(std::vector<int>(10, size));
    const RowsBySplit ends = SplitAtEndsOfGroups(groups, size, size);
    std::vector<int32_t> sorted, mixed;
    for (int i = 0; i < 10 * size; ++i) {
      sorted.push_back((i / size + i / (size / 2) % 2) % 2);  // every other group ends with 0
      mixed.push_back((i + i / size) % 2);
    }
    EXPECT_TRUE(EndsOfGroupsAreBiased(ends, groups, sorted)) << size;
    EXPECT_FALSE(EndsOfGroupsAreBiased(ends, groups, mixed)) << size;
  }
}

TEST(GroupSplitsTest, WholeGroupsAreHeldOut) {
  const std::vector<int64_t> groups = Blocks(std::vector<int>(20, 3));
  const RowsBySplit random = SplitBetweenGroups(groups, 0.01, 0.2, /*from_end=*/false).value();
  EXPECT_THAT(random, ElementsAre(SizeIs(45), SizeIs(3), SizeIs(12)));
  EXPECT_THAT(Tally(random[0], groups), SizeIs(15));
  EXPECT_THAT(Tally(random[2], groups), SizeIs(4));
  const RowsBySplit last = SplitBetweenGroups(groups, 0, 0.1, /*from_end=*/true).value();
  EXPECT_THAT(last[1], IsEmpty());
  EXPECT_THAT(Tally(last[2], groups), ElementsAre(Pair(18, 3), Pair(19, 3)));
  EXPECT_EQ(SplitBetweenGroups({4, 4, 5}, 0.1, 0.1, false).status().message(),
            "holding out 2 of the 2 groups leaves none to train on");
}

}  // namespace
}  // namespace starling
