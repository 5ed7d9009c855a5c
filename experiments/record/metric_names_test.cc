#include "experiments/record/metric_names.h"

#include <cmath>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::Pair;

TEST(MetricNamesTest, AUsersMetricHasItsOwnDirection) {
  Experiment config;
  config.add_metric()->set_name("f1");
  config.add_metric()->set_name("accuracy_gap");
  config.mutable_metric(1)->set_larger_is_better(false);
  for (const char* name : {"eval_f1", "validation/worker_f1_worst", "eval_accuracy"}) {
    EXPECT_TRUE(LargerIsBetter(name, config)) << name;
  }
  for (const char* name : {"worker_f1_deviation", "validation/accuracy_gap", "method/f1"}) {
    EXPECT_FALSE(LargerIsBetter(name, config)) << name;
  }
  EXPECT_THAT(LimitsOfMetric("validation/macro_F1"), Pair(0, 1));
}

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
