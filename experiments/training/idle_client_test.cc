// Workers that sleep while they are not sampled give the results of those that make every step.
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/random/random.h"
#include "core/test_sample.h"
#include "experiments/training/try_training.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

constexpr char kClients[] = R"(
    workers: 9
    algorithm { name: "local_sgd" }
    conditions { sampled_workers: 2 }
    mixing { every_steps: 4 }
    optimizer { name: "sgd" config { lr: 0.1 momentum: 0.5 } }
    model { name: "mlp" config { hidden: 8 } }
    dataset { name: "synthetic_classification" config {
      shape: [8] classes: 4 train_examples: 288 validation_examples: 32 test_examples: 32 } }
    train { local_batch_size: 8 max_steps: 24 eval_every_steps: 0 })";

// Digests of single steps need every worker, and none is due in these runs.
constexpr char kAllAwake[] = "train.digest_every_steps=1000000";

RunResult ResultOfClients(const std::vector<std::string>& settings) {
  Trained trained = TryTraining(*TryPlan(kClients, settings).value()).value();
  trained.states[0].AddTo(&trained.result);
  return trained.result;
}

void ExpectSameRun(const RunResult& asleep, const RunResult& awake) {
  EXPECT_EQ(asleep.steps, awake.steps);
  EXPECT_EQ(asleep.state_digest, awake.state_digest);
  EXPECT_EQ(asleep.train_loss, awake.train_loss);
  EXPECT_EQ(asleep.test.loss, awake.test.loss);
  EXPECT_EQ(asleep.consensus_distance, awake.consensus_distance);
  EXPECT_EQ(asleep.bytes_sent, awake.bytes_sent);
  EXPECT_EQ(asleep.time.links.size(), awake.time.links.size());
  ASSERT_EQ(asleep.validations.size(), awake.validations.size());
  for (size_t i = 0; i < awake.validations.size(); ++i) {
    EXPECT_EQ(asleep.validations[i].loss, awake.validations[i].loss);
    EXPECT_EQ(asleep.validations[i].bytes_sent, awake.validations[i].bytes_sent);
  }
}

TEST(IdleClientTest, RandomRunsEqualThoseOfWorkersThatStayAwake) {
  Random random(7);
  const auto one_of = [&](const std::vector<std::string>& choices) {
    return choices[random.Below(static_cast<int64_t>(choices.size()))];
  };
  for (int draw = 0; draw < Repetitions(30); ++draw) {
    std::vector<std::string> settings = {
        one_of({"algorithm.name=local_sgd", "algorithm.name=diloco",
                "algorithm={name: \"diloco\" config {outer_clip_norm: 0.1}}",
                "algorithm={name: \"diloco\" config {fragments: 2}}",
                "algorithm={name: \"local_sgd\" config {average_parameters: true}}"}),
        absl::StrCat("conditions.sampled_workers=", 1 + random.Below(8)),
        absl::StrCat("mixing.every_steps=", 1 + random.Below(5)),
        absl::StrCat("train.max_steps=", 1 + random.Below(30)),
        absl::StrCat("train.eval_every_steps=", random.Below(12)),
        absl::StrCat("train.consensus_every_steps=", random.Below(12)),
        one_of({"conditions.message_loss=0.3", "mixing.at_interval_start=true",
                "mixing.precision=BF16", "train.micro_batches=2", "seed=3"})};
    SCOPED_TRACE(absl::StrJoin(settings, " "));
    const RunResult asleep = ResultOfClients(settings);
    settings.emplace_back(kAllAwake);
    ExpectSameRun(asleep, ResultOfClients(settings));
  }
}

TEST(IdleClientTest, AWorkerThatIsNeverSampledSpendsNoTimeInSteps) {
  const auto untouched = [](const RunResult& result) {
    int count = 0;
    for (const PhaseSeconds& phases : result.time.worker_phase_ms)
      count += phases == PhaseSeconds{};
    return count;
  };
  EXPECT_EQ(untouched(ResultOfClients({"train.max_steps=4"})), 7);
  EXPECT_EQ(untouched(ResultOfClients({"train.max_steps=4", kAllAwake})), 0);
}

TEST(IdleClientTest, AStopAtAnyStepWakesAllWorkers) {
  for (const char* seconds : {"0.000001", "0.003", "0.02"}) {
    const RunResult stopped =
        ResultOfClients({"train.max_steps=1000000", absl::StrCat("train.max_seconds=", seconds)});
    ASSERT_LT(stopped.steps, 1000000);
    if (stopped.steps == 0) continue;  // No plan has that length.
    const RunResult planned =
        ResultOfClients({absl::StrCat("train.max_steps=", stopped.steps), kAllAwake});
    EXPECT_EQ(stopped.state_digest, planned.state_digest) << stopped.steps;
  }
}

TEST(IdleClientTest, ADivergenceWakesAllWorkers) {
  EXPECT_EQ(ResultOfClients({"optimizer.config.lr=1e30"}).status, RunStatus::kDiverged);
}

}  // namespace
}  // namespace starling
