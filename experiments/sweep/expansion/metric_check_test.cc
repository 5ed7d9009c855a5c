#include "experiments/sweep/expansion/metric_check.h"

#include <memory>

#include "gtest/gtest.h"

namespace starling {
namespace {

class Sized final : public Dataset {
 public:
  Sized(int64_t validation, int64_t test) : validation_(validation), test_(test) {}
  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override {
    return split == Split::kValidation ? validation_ : split == Split::kTest ? test_ : 100;
  }
  uint64_t fingerprint() const override { return 0; }
  absl::Status Read(Split, absl::Span<const int64_t>, uint64_t, Batch*) const override {
    return absl::OkStatus();
  }
  absl::Span<const int32_t> labels(Split) const override { return {}; }

 private:
  const DataSpec spec_;
  const int64_t validation_, test_;
};

std::string Problem(int64_t validation, int64_t test, int64_t every, const std::string& metric) {
  Plan plan;
  plan.dataset = std::make_shared<Sized>(validation, test);
  plan.steps = 10;
  plan.eval_every_steps = every;
  return std::string(CheckMetric(plan, metric).message());
}

TEST(CheckMetricTest, SaysWhyThereWillBeNone) {
  EXPECT_EQ(Problem(1, 0, 5, "eval_loss"),
            "runs will have no eval_loss, because the data set has no test examples; compare them "
            "by another metric, such as train_loss");
  EXPECT_EQ(Problem(0, 1, 5, "validation/accuracy"),
            "runs will have no validation/accuracy, because the data set has no validation "
            "examples; compare them by another metric, such as train_loss");
  for (int64_t every : {0, 10, 11}) {
    EXPECT_EQ(Problem(1, 1, every, "validation/loss"),
              "runs will have no validation/loss, because a run of 10 steps ends before the first "
              "validation (train.eval_every_steps); compare them by another metric, such as "
              "train_loss");
  }
}

TEST(CheckMetricTest, OnlyRunsWithATargetHaveStepsToIt) {
  Plan plan;
  EXPECT_EQ(CheckMetric(plan, "steps_to_target").message(),
            "runs will have no steps_to_target, because they have no target (train.target_loss, "
            "target_accuracy or target_mrr); compare them by another metric, such as train_loss");
  plan.config.mutable_train()->set_target_loss(0.5);
  EXPECT_EQ(CheckMetric(plan, "steps_to_target"), absl::OkStatus());
}

TEST(CheckMetricTest, OwnModelsAreComparedByAStatistic) {
  EXPECT_EQ(Problem(1, 1, 5, "validation/worker_accuracy_worst"), "");
  EXPECT_EQ(Problem(1, 1, 5, "worker_accuracy/least"), "");
  EXPECT_EQ(Problem(1, 1, 5, "worker_loss_std"),
            "worker_loss_std is no single number of a run; the workers' own models are compared by "
            "worker_loss_mean, worker_loss_worst or worker_loss_deviation");
  EXPECT_EQ(Problem(1, 0, 5, "worker_loss_mean"),
            "runs will have no worker_loss_mean, because the data set has no test examples; "
            "compare them by another metric, such as train_loss");
  Plan plan;
  plan.config.mutable_train()->set_evaluate_each_worker(false);
  EXPECT_EQ(CheckMetric(plan, "worker_loss_mean").message(),
            "runs will have no worker_loss_mean, because train.evaluate_each_worker is false; "
            "compare them by another metric, such as train_loss");
}

TEST(CheckMetricTest, WhatThereWillBeIsRight) {
  EXPECT_EQ(Problem(0, 1, 0, "eval_loss"), "");
  EXPECT_EQ(Problem(1, 0, 9, "validation/loss"), "");
  EXPECT_EQ(Problem(0, 0, 0, "train_loss"), "");
  EXPECT_EQ(Problem(0, 0, 0, "train/loss"), "");
}

}  // namespace
}  // namespace starling
