#include "experiments/plan/plan_text.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Returns the plan of a small training in a ring, with `more` in its config.
std::unique_ptr<Plan> PlanOf(const std::string& more, int workers = 4) {
  Experiment config;
  std::vector<std::string> notes;
  CHECK_OK(ParseText(absl::StrCat("workers: ", workers, R"(
topology { name: "ring" }
model { name: "quadratic" }
dataset { name: "no_data" config { examples: 100 } }
train { global_batch_size: 8 epochs: 2 }
)",
                                  more),
                     "e.txt", &config, nullptr));
  CHECK_OK(ResolveExperiment({}, &config, &notes));
  auto plan = MakePlan(config, {});
  CHECK_OK(plan);
  return *std::move(plan);
}

TEST(PlanTextTest, SaysWhatWillRunWithinTheTerminal) {
  auto plan = PlanOf("workers_per_node: 2");
  EXPECT_EQ(PlanText(*plan),
            "experiment: 4 workers on 2 nodes, backend threads\n"
            "  quadratic (10 parameters in 1 bucket) on no_data, partition iid\n"
            "  gossip + sgd over ring (period 1)\n"
            "  24 steps of 8 examples (2 per worker), 12 steps per epoch\n"
            "  examples: 100 training, 1 validation, 1 test\n");
  EXPECT_THAT(PlanText(*PlanOf("", /*workers=*/1)), HasSubstr("1 workers on 1 node, "));
  plan->config.mutable_model()->set_name("logistic_regression");
  plan->config.mutable_dataset()->set_name("synthetic_classification");
  plan->config.mutable_partition()->set_name("dirichlet");
  plan->layout.tensors[0].count = 123456789;
  plan->layout.buckets.resize(42);
  for (absl::string_view line : absl::StrSplit(PlanText(*plan), '\n')) {
    EXPECT_LE(line.size(), 80u) << line;
  }
}

TEST(PlanTextTest, SaysThatWorkersKeepTheirOwnPace) {
  const auto plan = PlanOf("");
  plan->config.mutable_train()->set_sync_seconds(2.5);
  EXPECT_THAT(PlanText(*plan),
              HasSubstr("1 test\n  each worker makes as many steps as it can in 2.5 s, and then "
                        "all synchronize\n"));
}

TEST(PlanTextTest, SaysThatTheWarmUpIsLongerThanTheRun) {
  const auto text_with = [](const std::string& steps) {
    return PlanText(*PlanOf(
        absl::StrCat("schedule { name: \"constant\" config { warmup { steps: ", steps, " } } }")));
  };
  EXPECT_THAT(text_with("25"),
              HasSubstr("  the run ends before the learning rate has warmed up\n"));
  EXPECT_THAT(text_with("24"), Not(HasSubstr("warmed up")));
}

}  // namespace
}  // namespace starling
