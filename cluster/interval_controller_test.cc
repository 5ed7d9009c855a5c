#include "cluster/interval_controller.h"

#include <gtest/gtest.h>

#include <vector>

namespace starling {
namespace {

constexpr int kNever = 400;

// Two sites with steps of 100 ms review their choice of an interval of 4 and a delay of 1.
class ReviewTest : public testing::Test {
 protected:
  ReviewTest() {
    run_.recipe.fragments = 16;
    run_.model_mb = 4000;
    run_.is_at_sites = true;
    run_.running.interval = 4;
    run_.running.delay = 1;
    run_.running.trained_steps = {kIdlePeriod, kIdlePeriod};
    state_.first_transfer_ms = 40;
    state_.transfer_ms = 40;
    times_.step_ms = 100;
    times_.shortest_step_ms = 100;
    times_.latency_ms = 10;
    times_.exchange_ms = 50;
    times_.exchange_mb = 0.1;
  }

  IntervalDecision Review() {
    return IntervalController(run_, &state_)
        .AfterWindow({times_, times_})
        .value_or(IntervalDecision{});
  }

  int ReviewsUntilChange() {
    for (int count = 1; count < kNever; ++count) {
      if (const IntervalDecision decision = Review(); decision.changes) {
        run_.running = decision.choice;
        return count;
      }
    }
    return kNever;
  }

  IntervalRun run_;
  IntervalState state_;
  MemberTimes times_;
};

TEST_F(ReviewTest, TheWaitThatTheLinkDoesNotExplainIsJitter) {
  times_.waiting_ms = 12;
  EXPECT_NEAR(Review().choice.step_ms, 112, 1e-6);
  state_ = {};
  times_.exchange_ms = 610;
  times_.waiting_ms = 70;
  EXPECT_NEAR(Review().choice.step_ms, 170, 1e-6);
  times_.waiting_ms = 60;
  EXPECT_NEAR(Review().job.jitter_ms, 0, 1e-6);
}

TEST_F(ReviewTest, ADelayThatHidesTheJitterStaysAlthoughNobodyWaitsAnyMore) {
  times_.waiting_ms = 80;
  EXPECT_LT(ReviewsUntilChange(), 10);
  EXPECT_GT(run_.running.delay, 2);
  times_.waiting_ms = 0;
  EXPECT_GT(ReviewsUntilChange(), 50);
}

TEST_F(ReviewTest, SmallTurnsOnALinkThatHasHeldTheSitesUpMayBeBursts) {
  const auto reviews_to_speed_up = [this](double transfer_ms, double exchange_mb) {
    run_.running.interval = 8;
    run_.running.delay = 1;
    state_.transfer_ms = transfer_ms;
    times_.exchange_mb = exchange_mb;
    return ReviewsUntilChange();
  };
  EXPECT_EQ(reviews_to_speed_up(40, 0.1), 3);
  EXPECT_EQ(reviews_to_speed_up(300, 0.1), 48);
  EXPECT_EQ(reviews_to_speed_up(300, 10), 3);
}

TEST_F(ReviewTest, ManyTurnsBesideTheProbesSingleOneShowWhatEachCosts) {
  state_.turn_ms = 1;
  state_.single_turn_ms = 3 + 10;
  times_.compression_ms = (4 * 3 + 1.6 * 10) / 1.6;
  const LocalSteps recipe = Review().recipe;
  EXPECT_NEAR(recipe.turn_ms, 3, 1e-9);
  EXPECT_NEAR(recipe.compression_ms, 10, 1e-9);
}

TEST_F(ReviewTest, ProbesChooseAtOnceAndRememberTheLink) {
  times_.exchange_ms = 2010;
  const IntervalDecision decision = IntervalController(run_, &state_).AfterProbes({times_, times_});
  EXPECT_TRUE(decision.changes);
  EXPECT_GT(decision.choice.interval, 10);
  EXPECT_EQ(state_.latency_ms, 10);
  EXPECT_EQ(state_.first_transfer_ms, 2000);
}

TEST_F(ReviewTest, ADownloadPostponesTheReviewButNotTheCatchUp) {
  run_.has_learners = true;
  run_.running.trained_steps = {kIdlePeriod, 10};
  MemberTimes slow = times_;
  slow.evaluation_ms = 700;
  EXPECT_FALSE(IntervalController(run_, &state_).AfterWindow({times_, slow}).has_value());
  EXPECT_EQ(state_.catch_up_steps, 7);
}

TEST(HysteresisTest, ASpeedUpThatWasTakenBackNeedsMoreReviewsNextTime) {
  Hysteresis hysteresis;
  const auto reviews_until_confirmed = [&hysteresis](bool slows_down, double gain) {
    int count = 1;
    while (!hysteresis.Confirms({slows_down, /*interval=*/8, gain})) ++count;
    return count;
  };
  EXPECT_EQ(reviews_until_confirmed(true, 1), 2);
  EXPECT_EQ(reviews_until_confirmed(true, 0.125), 8);
  for (const int expected : {3, 12, 48, 192, 192}) {
    EXPECT_EQ(reviews_until_confirmed(false, 1), expected);
    EXPECT_EQ(reviews_until_confirmed(true, 1), 2);
  }
}

TEST(HysteresisTest, ALinkThatFlapsLeavesTheLongerInterval) {
  Hysteresis hysteresis;
  bool is_long = false;
  int changes = 0;
  for (int review = 0; review < 1000; ++review) {
    const bool is_slow = review % 10 < 5;
    if (is_slow == is_long) {
      hysteresis.Reset();
    } else if (hysteresis.Confirms({is_slow, /*interval=*/8, /*gain=*/1})) {
      is_long = is_slow;
      ++changes;
    }
  }
  EXPECT_EQ(changes, 3);
  EXPECT_TRUE(is_long);
}

}  // namespace
}  // namespace starling
