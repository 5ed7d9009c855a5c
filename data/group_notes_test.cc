#include "data/group_notes.h"

#include <cstdint>
#include <numeric>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::EndsWith;

TEST(GroupNotesTest, ListsGroupsAndWarnsOfSpellings) {
  EXPECT_THAT(
      NotesOnGroups("t.csv:clinic", {0, 1, 1, 1, 2}, {0, 1, 1}, {"NORTH", "north", "south"}),
      ElementsAre("t.csv:clinic has 3 groups, with these training examples: NORTH (1), north (2)",
                  "these groups are held out and have no training example: south",
                  "t.csv:clinic has nearly equal names, which count as different groups: \"NORTH\" "
                  "beside \"north\"; if they mean the same, spell them alike"));
}

TEST(GroupNotesTest, ManyGroupsAreSummedUp) {
  std::vector<int64_t> groups(30);
  std::iota(groups.begin(), groups.end(), -5);
  groups.push_back(24);
  EXPECT_THAT(NotesOnGroups("g.npy", groups, groups, {}),
              ElementsAre(EndsWith("14 (1) and 10 more; the smallest has 1 and the largest 2")));
}

TEST(GroupNotesTest, AreLinesOfUtf8) {
  EXPECT_THAT(NotesOnGroups("g", {0, 1, 2}, {0, 1, 2}, {"Köln", "Z\xfcrich", "x\ny"}),
              ElementsAre(EndsWith("Köln (1), Z\\xfcrich (1), x\\ny (1)")));
}

}  // namespace
}  // namespace starling
