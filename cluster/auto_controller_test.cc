#include "cluster/auto_controller.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr double kStepMs = 500;
constexpr double kParameters = 25e6;

// Two nodes whose all-reduce overlaps with nothing, and a controller that steers them.
class AutoControllerTest : public ::testing::Test {
 protected:
  AutoControllerTest() {
    job_.node = {0, 1};
    job_.model = {kParameters, 4, kParameters / 4e6, true};
    job_.bucket_bytes = {4 * kParameters};
  }

  void OfferLocalSteps() { job_.recipe.emplace().fragments = 16; }

  // Makes steps on a link over which the exact gradients take `exact_steps` steps.
  void Run(int steps, double exact_steps, double other_wait_ms = 0) {
    for (int step = 0; step < steps && !has_left_; ++step) {
      const double sent_bits = job_.bits > 0 ? job_.bits : job_.is_bfloat16 ? 16 : 32;
      StepTiming times;
      times.number = ++steps_;
      times.wait_ms = exact_steps * kStepMs * sent_bits / 32 + other_wait_ms;
      times.period_ms = kStepMs + times.wait_ms;
      times.reductions = 1;
      if (const std::optional<Waits> waits = controller_.AddTimes({times, times}, 1)) {
        Decide(*waits, exact_steps * kStepMs);
      }
    }
  }

  void Decide(const Waits& waits, double exact_ms) {
    if (controller_.NeedsProbe(waits, job_)) {
      ++probes_;
      controller_.AddProbe({0, exact_ms / (4 * kParameters / 1e6), 0, 100, has_obstacle_});
    }
    const AutoDecision decision = controller_.Decide(waits, job_);
    if (decision.restraint != Restraint::kNone) restraint_ = decision.restraint;
    if (!decision.changes) return;
    changes_.push_back(decision.best.method);
    job_.bits = decision.best.bits;
    job_.is_bfloat16 = decision.best.method == kBfloat16Method;
    has_left_ = decision.best.timetable.has_value();
  }

  AutoJob job_;
  AutoController controller_{2};
  bool has_obstacle_ = false;
  int steps_ = 0;
  int probes_ = 0;
  bool has_left_ = false;
  Restraint restraint_ = Restraint::kNone;
  std::vector<std::string> changes_;
};

TEST_F(AutoControllerTest, AFastLinkStaysExactWithoutAProbe) {
  Run(100, 0.02);
  EXPECT_TRUE(controller_.has_chosen());
  EXPECT_THAT(changes_, IsEmpty());
  EXPECT_EQ(probes_, 0);
}

TEST_F(AutoControllerTest, ASlowLinkIsQuantizedAfterTwoStepsAndKeepsItsBits) {
  Run(2, 2);
  EXPECT_GT(job_.bits, 0);
  Run(1000, 2);
  EXPECT_EQ(changes_.size(), 1);
}

TEST_F(AutoControllerTest, AWaitThatTheLinkDoesNotExplainChangesNothing) {
  Run(100, 0.02, 2 * kStepMs);
  EXPECT_THAT(changes_, IsEmpty());
  EXPECT_EQ(probes_, 1);
}

TEST_F(AutoControllerTest, ItFollowsTheLinkInBothDirections) {
  Run(50, 0.002);
  Run(50, 2);
  EXPECT_GT(job_.bits, 0);
  Run(300, 0.002);
  ASSERT_THAT(changes_, ::testing::SizeIs(2));
  EXPECT_EQ(changes_.back(), kExactMethod);
}

TEST_F(AutoControllerTest, OneSlowWindowChangesNothing) {
  Run(7 + 40, 0.02);
  Run(4, 2);
  Run(40, 0.02);
  EXPECT_THAT(changes_, IsEmpty());
}

TEST_F(AutoControllerTest, ProbesOfAQuantizedRunTakeAQuarterPercent) {
  Run(2000, 2);
  const double run_ms = 2000 * kStepMs * (1 + 2.0 * job_.bits / 32);
  EXPECT_GT(probes_, 10);
  EXPECT_LE(100 * (probes_ - 1), run_ms / 400);
}

TEST_F(AutoControllerTest, OneMachineStaysExact) {
  job_.node = {0, 0};
  Run(100, 8);
  EXPECT_THAT(changes_, IsEmpty());
}

TEST_F(AutoControllerTest, AJobThatMayNotQuantizeTakesBfloat16) {
  job_.may_quantize = false;
  Run(100, 8);
  EXPECT_THAT(changes_, ElementsAre(kBfloat16Method));
}

TEST_F(AutoControllerTest, WithoutARecipeTheSlowestLinkStaysSynchronous) {
  job_.allows_local_steps = true;
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre("all-reduce in 2 bits"));
  EXPECT_EQ(restraint_, Restraint::kNone);
}

TEST_F(AutoControllerTest, TheSlowestLinkGetsLocalStepsIfTheyAreAllowed) {
  OfferLocalSteps();
  job_.allows_local_steps = true;
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre(kRecipeMethod));
}

TEST_F(AutoControllerTest, OtherwiseItSaysThatTheyAreNotAllowed) {
  OfferLocalSteps();
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre("all-reduce in 2 bits"));
  EXPECT_EQ(restraint_, Restraint::kNotAllowed);
}

TEST_F(AutoControllerTest, AnObstacleRulesThemOut) {
  OfferLocalSteps();
  job_.allows_local_steps = true;
  has_obstacle_ = true;
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre("all-reduce in 2 bits"));
  EXPECT_EQ(restraint_, Restraint::kRuledOut);
}

TEST_F(AutoControllerTest, JoinPostponesThemAndQuantizesMeanwhile) {
  OfferLocalSteps();
  job_.allows_local_steps = true;
  job_.is_in_join = true;
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre("all-reduce in 2 bits"));
  EXPECT_EQ(restraint_, Restraint::kInJoin);
  EXPECT_TRUE(controller_.has_postponed_local_steps());
}

TEST_F(AutoControllerTest, ALinkThatBecomesSlowGetsFewerBitsBeforeLocalSteps) {
  OfferLocalSteps();
  job_.allows_local_steps = true;
  Run(100, 0.02);
  Run(100, 64);
  EXPECT_THAT(changes_, ElementsAre("all-reduce in 2 bits", kRecipeMethod));
}

StepTiming Step(int64_t number, double period_ms, double wait_ms) {
  StepTiming times;
  times.number = number;
  times.period_ms = period_ms;
  times.wait_ms = wait_ms;
  return times;
}

TEST(WaitWindowTest, ItMatchesLateReportsAndTakesTheSlowestProcess) {
  WaitWindow window(2);
  EXPECT_FALSE(window.Add({Step(1, 100, 70), StepTiming()}, 1));
  EXPECT_FALSE(window.Add({Step(2, 100, 70), Step(1, 100, 20)}, 1));
  const std::optional<Waits> waits = window.Add({Step(3, 100, 70), Step(2, 100, 20)}, 1);
  ASSERT_TRUE(waits);
  EXPECT_EQ(waits->wait_ms, 20);
  EXPECT_EQ(waits->compute_ms, 80);
  EXPECT_THAT(waits->alone_ms, ElementsAre(30, 80));
}

}  // namespace
}  // namespace starling
