// What a training reports under attacks, client sampling and personalization.
#include <cmath>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "experiments/plan/plan_text.h"
#include "experiments/training/try_training.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::Gt;
using ::testing::HasSubstr;

constexpr char kTask[] = R"(
    workers: 4
    topology { name: "ring" }
    optimizer { name: "sgd" config { lr: 0.1 } }
    model { name: "mlp" config { hidden: 8 } }
    dataset { name: "synthetic_classification" config {
      shape: [8] classes: 4 train_examples: 256 validation_examples: 32 test_examples: 128 } }
    train { local_batch_size: 8 max_steps: 60 eval_every_steps: 0 })";

RunResult ResultOf(const std::vector<std::string>& settings) {
  Trained trained = TryTraining(*TryPlan(kTask, settings).value()).value();
  trained.states[0].AddTo(&trained.result);
  return trained.result;
}

std::string Refusal(const std::vector<std::string>& settings) {
  return std::string(TryPlan(kTask, settings).status().message());
}

// Workers that never mix train alike with and without the attacker, which is the last one.
TEST(ConditionsTest, ScoresAreThoseOfARunWithoutTheAttacker) {
  const std::string apart = "mixing.every_steps=1000";
  const RunResult attacked =
      ResultOf({apart, "conditions={byzantine_ranks: 3 attack: LABEL_FLIP}"});
  const RunResult absent = ResultOf({apart, "faults={leave { worker: 3 at_step: 0 }}"});
  EXPECT_THAT(attacked.test.workers, ElementsAre(0, 1, 2));
  EXPECT_EQ(attacked.test.worker_loss, absent.test.worker_loss);
  EXPECT_NEAR(attacked.test.loss, absent.test.loss, 1e-6);
  EXPECT_NEAR(attacked.consensus_distance, absent.consensus_distance, 1e-6);
  EXPECT_EQ(attacked.train_loss, absent.train_loss);
}

TEST(ConditionsTest, AMajorityWithFlippedLabelsTeachesThem) {
  EXPECT_GT(*ResultOf({}).test.accuracy, 0.6);
  EXPECT_LT(*ResultOf({"conditions={byzantine_workers: 3 attack: LABEL_FLIP}"}).test.accuracy, 0.3);
}

TEST(ConditionsTest, TheSeedChoosesAttackersThatMoreAttackersInclude) {
  const auto attackers = [](int count, int seed) {
    const std::string conditions =
        absl::StrCat("conditions={attack: NOISE byzantine_workers: ", count, "}");
    return TryPlan(kTask, {"workers=16", absl::StrCat("seed=", seed), conditions})
        .value()
        ->conditions.attackers;
  };
  EXPECT_THAT(attackers(2, 1), testing::IsSubsetOf(attackers(5, 1)));
  EXPECT_NE(attackers(5, 1), attackers(5, 2));
}

TEST(ConditionsTest, ConditionsThatChangeNothingKeepTheBits) {
  const std::string none = "conditions={sampled_workers: 4 message_loss: 0 byzantine_workers: 0}";
  EXPECT_EQ(ResultOf({none}).state_digest, ResultOf({}).state_digest);
}

TEST(ConditionsTest, EachWorkerIsScoredOnItsOwnClassesWithItsOwnHead) {
  const std::vector<std::string> skewed = {
      R"(partition={name: "shards" config { shards_per_worker: 1 }})", "mixing.every_steps=20"};
  std::vector<std::string> personal = skewed;
  personal.emplace_back(R"(local_parameters="fc2")");
  const RunResult result = ResultOf(personal);
  EXPECT_THAT(result.test.worker_accuracy, Each(Gt(0.75)));
  EXPECT_GT(*result.test.accuracy, 0.85);
  EXPECT_LT(result.bytes_sent, ResultOf(skewed).bytes_sent);
  personal.emplace_back("train.evaluate_on_own_data=false");
  EXPECT_THAT(ResultOf(personal).test.worker_accuracy, Each(testing::Lt(0.6)));
}

TEST(ConditionsTest, ThePlanNamesTheAttackers) {
  const auto plan = TryPlan(kTask, {"conditions={byzantine_ranks: [2, 0] attack: SIGN_FLIP}"});
  EXPECT_THAT(PlanText(*plan.value()), HasSubstr("(SIGN_FLIP), left out of all scores: 0, 2"));
}

TEST(ConditionsTest, RefusesWhatCannotBeMeant) {
  const std::pair<const char*, const char*> cases[] = {
      {"conditions={sampled_workers: 5}", "is 5, but workers is only 4"},
      {"conditions={byzantine_workers: 4 attack: NOISE}", "at least one must be honest"},
      {"conditions={byzantine_workers: 1}", "conditions.attack is missing"},
      {"conditions={attack: NOISE}", "nobody would attack"},
      {"conditions={byzantine_ranks: [1, 1] attack: NOISE}", "has 1; name each"},
      {"conditions={byzantine_ranks: 4 attack: NOISE}", "has 4; name each"},
      {"conditions={byzantine_ranks: 1 byzantine_workers: 1 attack: NOISE}", "give one"},
      {R"(local_parameters="head")", "matches no trained parameter; the model has fc1"},
      {R"(local_parameters="*")", "nothing is left to send"}};
  for (const auto& [setting, message] : cases) EXPECT_THAT(Refusal({setting}), HasSubstr(message));
}

}  // namespace
}  // namespace starling
