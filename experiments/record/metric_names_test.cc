#include "experiments/record/metric_names.h"

#include <cmath>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::Pair;

TEST(MetricNamesTest, ASmallerDeviationIsBetter) {
  EXPECT_TRUE(LargerIsBetter("worker_accuracy_mean"));
  EXPECT_TRUE(LargerIsBetter("validation/worker_accuracy_worst"));
  EXPECT_FALSE(LargerIsBetter("worker_accuracy_deviation"));
  EXPECT_FALSE(LargerIsBetter("validation/worker_accuracy_deviation"));
  EXPECT_FALSE(LargerIsBetter("worker_loss_worst"));
}

TEST(MetricNamesTest, Limits) {
  EXPECT_THAT(LimitsOfMetric("validation/accuracy"), Pair(0, 1));
  EXPECT_THAT(LimitsOfMetric("eval_bleu"), Pair(0, 100));
  EXPECT_THAT(LimitsOfMetric("worker_loss_deviation"), Pair(0, INFINITY));
  EXPECT_THAT(LimitsOfMetric("train/loss"), Pair(-INFINITY, INFINITY));
}

TEST(MetricNamesTest, Titles) {
  EXPECT_EQ(MetricTitle("eval_hits_at_10"), "test hits at 10");
  EXPECT_EQ(MetricTitle("worker_accuracy_mean"), "test accuracy, mean over workers");
  EXPECT_EQ(MetricTitle("validation/worker_loss_worst"), "validation loss, worst worker");
}

}  // namespace
}  // namespace starling
