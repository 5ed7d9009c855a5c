#include "experiments/monitor/outcome.h"

#include <cmath>
#include <limits>
#include <optional>
#include <vector>

#include "core/state_tensors.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// A run of two workers that shall make 5 steps, 4 of them an epoch.
Outcome NewOutcome() { return {/*workers=*/2, /*steps=*/5, /*steps_per_epoch=*/4}; }

// Step k has the loss k and takes k seconds; each worker sends 10 bytes in it.
void AddSteps(int64_t steps, Outcome* outcome) {
  for (int64_t k = 0; k < steps; ++k) {
    StepReport report;
    report.bytes_sent = 10 * (outcome->steps() + 1);
    const auto number = static_cast<double>(outcome->steps());
    for (int worker : {0, 1}) outcome->AddReport(worker, report);
    outcome->EndStep(number, number);
  }
}

Evaluation WithLoss(double loss) {
  Evaluation evaluation;
  evaluation.loss = loss;
  return evaluation;
}

TEST(OutcomeTest, LossIsThatOfTheLastEpoch) {
  Outcome outcome = NewOutcome();
  EXPECT_TRUE(std::isnan(outcome.Result(std::nullopt).train_loss));
  AddSteps(2, &outcome);
  EXPECT_EQ(outcome.Result(std::nullopt).train_loss, (0 + 1) / 2.0);
  AddSteps(3, &outcome);
  const RunResult result = outcome.Result(std::nullopt);
  EXPECT_EQ(result.train_loss, (1 + 2 + 3 + 4) / 4.0);
  EXPECT_EQ(result.status, RunStatus::kDone);
  EXPECT_EQ(result.steps, 5);
  EXPECT_EQ(result.bytes_sent, 100);
  EXPECT_EQ(result.time.step_ms_mean, 2000);
}

TEST(OutcomeTest, StepsWithoutALossAreLeftOut) {
  Outcome outcome = NewOutcome();
  EXPECT_TRUE(std::isnan(outcome.last_loss()));
  for (double loss : {std::nan(""), 2.0, std::nan(""), 5.0, std::nan("")}) outcome.EndStep(loss, 1);
  EXPECT_EQ(outcome.last_loss(), 5);
  EXPECT_EQ(outcome.Result(std::nullopt).train_loss, 3.5);
  EXPECT_TRUE(outcome.Diverges(0, 4, std::nan("")));
  EXPECT_TRUE(std::isnan(outcome.Result(std::nullopt).train_loss));
}

TEST(OutcomeTest, OnlyARequestInterruptsAndOnlyBeforeTheEnd) {
  Outcome outcome = NewOutcome();
  AddSteps(4, &outcome);
  EXPECT_EQ(outcome.Result(StopReason::kOutOfTime).status, RunStatus::kDone);
  const RunResult interrupted = outcome.Result(StopReason::kRequested);
  EXPECT_EQ(interrupted.status, RunStatus::kInterrupted);
  EXPECT_EQ(interrupted.message, "stopped on request after 4 of 5 steps");
  AddSteps(1, &outcome);
  EXPECT_EQ(outcome.Result(StopReason::kRequested).status, RunStatus::kDone);
}

TEST(OutcomeTest, TheFirstLossThatIsNotFiniteIsNamed) {
  Outcome outcome = NewOutcome();
  EXPECT_FALSE(outcome.Diverges(0, 2, 1e300));
  EXPECT_TRUE(outcome.Diverges(1, 2, -std::numeric_limits<double>::infinity()));
  EXPECT_FALSE(outcome.Diverges(0, 3, std::nan("")));
  const RunResult result = outcome.Result(StopReason::kRequested);
  EXPECT_EQ(result.status, RunStatus::kDiverged);
  EXPECT_EQ(result.message,
            "the loss of worker 1 became infinite in step 2; a smaller learning rate, warm-up or "
            "gradient clipping may help");
}

TEST(OutcomeTest, GoesOnFromWhatItHasSaved) {
  Outcome whole = NewOutcome(), first = NewOutcome(), second = NewOutcome();
  AddSteps(5, &whole);
  AddSteps(3, &first);
  first.SetConsensusDistance(0.5);
  first.AddValidation(3, 1.5, WithLoss(0.25));
  TensorSaver saver(/*layout=*/nullptr);
  CHECK_OK(first.VisitState(/*needs_validations=*/true, &saver));
  TensorLoader loader(/*layout=*/nullptr, &saver.tensors());
  CHECK_OK(second.VisitState(/*needs_validations=*/true, &loader));
  CHECK_OK(loader.CheckAllUsed());
  EXPECT_EQ(second.consensus_distance(), 0.5);
  AddSteps(2, &second);
  const RunResult expected = whole.Result(std::nullopt), result = second.Result(std::nullopt);
  EXPECT_EQ(result.steps, 5);
  EXPECT_EQ(result.train_loss, expected.train_loss);
  EXPECT_EQ(result.bytes_sent, expected.bytes_sent);
  EXPECT_EQ(result.time.step_ms, expected.time.step_ms);
  ASSERT_EQ(result.validations.size(), 1u);
  EXPECT_EQ(result.validations[0].step, 3);
  EXPECT_EQ(result.validations[0].loss, 0.25);
  EXPECT_TRUE(std::isnan(result.validations[0].score));
  EXPECT_EQ(result.validations[0].seconds, 1.5);
  EXPECT_EQ(result.validations[0].bytes_sent, 60);
}

TEST(OutcomeTest, AValidationHasTheBytesOfItsStepAlsoIfReportsCameLate) {
  Outcome outcome = NewOutcome();
  AddSteps(1, &outcome);
  outcome.AddValidation(2, 0, WithLoss(1));
  AddSteps(3, &outcome);
  outcome.AddValidation(4, 0, WithLoss(1));
  const std::vector<Validation> validations = outcome.Result(std::nullopt).validations;
  ASSERT_EQ(validations.size(), 2u);
  EXPECT_EQ(validations[0].bytes_sent, 40);
  EXPECT_EQ(validations[1].bytes_sent, 80);
}

TEST(OutcomeTest, AnOlderCheckpointDoesForRunsWithoutATarget) {
  Outcome outcome = NewOutcome();
  TensorSaver saver(/*layout=*/nullptr);
  CHECK_OK(outcome.VisitState(/*needs_validations=*/true, &saver));
  auto older = saver.tensors();
  ASSERT_EQ(older.erase("validations"), 1u);
  TensorLoader loader(/*layout=*/nullptr, &older);
  EXPECT_EQ(outcome.VisitState(/*needs_validations=*/false, &loader), absl::OkStatus());
  EXPECT_EQ(outcome.VisitState(/*needs_validations=*/true, &loader).message(),
            "it was written before runs had targets, so nobody knows whether this one has reached "
            "its target; resume without train.target_loss, target_accuracy and target_mrr");
}

}  // namespace
}  // namespace starling
