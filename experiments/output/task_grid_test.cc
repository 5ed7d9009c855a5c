#include "experiments/output/task_grid.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;

TEST(TaskGridTest, TunedValuesBelongToNeitherMethodNorTask) {
  const TaskGrid grid = ArrangeByTask(
      {"arm", "partition.config.alpha", "workers", "optimizer.config.lr", "model.config.dropout"},
      {{"a", "0.1", "4", "0.3", ""},
       {"a", "9", "4", "0.2", ""},
       {"b", "0.1", "4", "0.1", "0.5"},
       {"b", "9", "4", "0.1", "0.2"}},
      "# a comment\ntune { path: 'optimizer.config.lr' }\n"
      "arm { name: 'b' set: 'algorithm=sgp' tune { path: 'model.config.dropout' } }");
  EXPECT_THAT(grid.methods, ElementsAre("a", "b"));
  EXPECT_THAT(grid.tasks, ElementsAre("alpha=0.1, workers=4", "alpha=9, workers=4"));
  EXPECT_THAT(grid.task_parts[1], ElementsAre("alpha=9", "workers=4"));
  EXPECT_EQ(grid.cells[2].label, "b, alpha=0.1, workers=4, lr=0.1, dropout=0.5");
  EXPECT_EQ(grid.cells[2].method, 1u);
  EXPECT_EQ(grid.cells[2].task, 0u);
}

TEST(TaskGridTest, ArmsThatOnlyChooseDataAreTasks) {
  const TaskGrid grid =
      ArrangeByTask({"arm", "topology"}, {{"x", "ring"}, {"x", "star"}, {"y", "ring"}},
                    "arm { name: 'x' } arm { name: 'y' set: ['dataset=cifar10', 'model=resnet'] }");
  EXPECT_THAT(grid.methods, ElementsAre("ring", "star"));
  EXPECT_THAT(grid.tasks, ElementsAre("x", "y"));
}

TEST(TaskGridTest, WhatVariesAloneIsCompared) {
  const TaskGrid grid = ArrangeByTask({"model.config.width"}, {{"8"}, {"16"}}, "");
  EXPECT_FALSE(grid.has_tasks());
  EXPECT_THAT(grid.methods, ElementsAre("width=8", "width=16"));
  EXPECT_THAT(ArrangeByTask({}, {}, "").tasks, ElementsAre(""));
}

TEST(TaskGridTest, AnAxisAtATimeHasTheBaseInBothDirections) {
  const TaskGrid grid =
      ArrangeByTask({"topology", "workers"}, {{"ring", ""}, {"star", ""}, {"", "8"}}, "");
  EXPECT_THAT(grid.methods, ElementsAre("ring", "star", "base"));
  EXPECT_THAT(grid.tasks, ElementsAre("base", "workers=8"));
}

}  // namespace
}  // namespace starling
