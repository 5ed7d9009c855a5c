// Holds stages to one equation: workers in S stages train what a S-th of them trains without
// stages.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/training/try_training.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Trains a network of four layers, three replicas of it, with these settings.
Trained Train(int stages, std::vector<std::string> settings) {
  settings.push_back(absl::StrCat("workers=", 3 * stages));
  settings.push_back(absl::StrCat("pipeline.stages=", stages));
  const auto plan = TryPlan(R"(
      topology { name: "ring" }
      algorithm { name: "gossip" }
      optimizer { name: "adam" config { lr: 0.01 } }
      model { name: "mlp" config { hidden: 12 hidden: 10 hidden: 8 } }
      dataset { name: "synthetic_classification" config { train_examples: 480 test_examples: 60 } }
      train { global_batch_size: 48 epochs: 1 bucket_mb: 1e-3 consensus_every_steps: 4
              eval_every_steps: 4 })",
                            settings);
  CHECK_OK(plan);
  auto trained = TryTraining(**plan);
  CHECK_OK(trained);
  for (const TrainedState& state : trained->states) {
    EXPECT_EQ(state.test->loss, trained->states[0].test->loss);
  }
  return *std::move(trained);
}

const Evaluation& TestOf(const Trained& trained) { return *trained.states[0].test; }

void ExpectSameBits(const Trained& cut, const Trained& whole) {
  EXPECT_EQ(cut.result.train_loss, whole.result.train_loss);
  EXPECT_EQ(TestOf(cut).loss, TestOf(whole).loss);
  EXPECT_EQ(TestOf(cut).accuracy, TestOf(whole).accuracy);
  EXPECT_EQ(TestOf(cut).worker_loss, TestOf(whole).worker_loss);
  ASSERT_EQ(cut.result.validations.size(), whole.result.validations.size());
  for (size_t i = 0; i < whole.result.validations.size(); ++i) {
    EXPECT_EQ(cut.result.validations[i].loss, whole.result.validations[i].loss);
  }
  // Squares are added in another order.
  EXPECT_NEAR(cut.result.consensus_distance, whole.result.consensus_distance,
              1e-6 * whole.result.consensus_distance);
}

TEST(StagesTest, ChangeNoBitOfAnyAlgorithm) {
  const std::vector<std::vector<std::string>> algorithms = {
      {"algorithm.name=gossip"},
      {"algorithm.name=allreduce"},
      {"algorithm.name=d2", "optimizer.name=sgd"},
      {"algorithm.name=gradient_tracking", "optimizer.name=sgd"},
      {"algorithm.name=diloco", "mixing.every_steps=2"}};
  for (std::vector<std::string> settings : algorithms) {
    SCOPED_TRACE(settings[0]);
    settings.push_back("train.micro_batches=2");
    const Trained whole = Train(1, settings);
    ExpectSameBits(Train(2, settings), whole);
  }
}

TEST(StagesTest, NeitherDoSchedulesAndMicroBatches) {
  for (const int parts : {1, 4, 8}) {
    const std::string micro_batches = absl::StrCat("train.micro_batches=", parts);
    const Trained whole = Train(1, {micro_batches});
    for (const char* schedule : {"ONE_F_ONE_B", "GPIPE"}) {
      for (const int stages : {2, 4}) {
        SCOPED_TRACE(absl::StrCat(parts, " micro-batches, ", schedule, ", ", stages, " stages"));
        ExpectSameBits(Train(stages, {micro_batches, absl::StrCat("pipeline.schedule=", schedule)}),
                       whole);
      }
    }
  }
}

TEST(StagesTest, NorDoesSimulatedTime) {
  const Trained whole = Train(1, {"train.micro_batches=2"});
  ExpectSameBits(Train(2, {"train.micro_batches=2", "backend.name=sim"}), whole);
}

// The whole gradient's norm is added up in another order.
TEST(StagesTest, ClipTheNormOfTheWholeGradient) {
  const std::vector<std::string> settings = {"train.grad_clip_norm=0.1", "optimizer.name=sgd"};
  const Trained whole = Train(1, settings), cut = Train(2, settings);
  EXPECT_NEAR(TestOf(cut).loss, TestOf(whole).loss, 1e-6);
  EXPECT_NE(TestOf(cut).loss, TestOf(Train(2, {"optimizer.name=sgd"})).loss);
}

TEST(StagesTest, SixteenBitsBetweenStagesOnlyRound) {
  const double full = TestOf(Train(4, {"train.micro_batches=4"})).loss;
  for (const char* precision : {"pipeline.precision=BF16", "pipeline.precision=F16"}) {
    SCOPED_TRACE(precision);
    const Trained half = Train(4, {"train.micro_batches=4", precision});
    EXPECT_NE(TestOf(half).loss, full);
    EXPECT_NEAR(TestOf(half).loss, full, 0.01 * full);
    ExpectSameBits(Train(4, {"train.micro_batches=4", precision, "pipeline.schedule=GPIPE"}), half);
  }
}

TEST(StagesTest, DelayedUpdatesLearnToo) {
  const Trained prompt = Train(2, {"train.epochs=4"});
  const Trained delayed = Train(2, {"train.epochs=4", "pipeline.flush_every_steps=4"});
  EXPECT_NE(TestOf(delayed).loss, TestOf(prompt).loss);
  EXPECT_NEAR(*TestOf(delayed).accuracy, *TestOf(prompt).accuracy, 0.1);
}

}  // namespace
}  // namespace starling
