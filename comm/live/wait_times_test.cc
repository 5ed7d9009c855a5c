#include "comm/live/wait_times.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

absl::Time AtSecond(double second) { return absl::UnixEpoch() + absl::Seconds(second); }

// Each step takes a second, of which the site waits for `share`.
WaitTimes AfterSteps(int steps, WaitCause cause, double share) {
  WaitTimes times;
  times.Add(WaitCause::kMembership, AtSecond(-100), AtSecond(0));
  for (int step = 0; step < steps; ++step) {
    times.BeginStep(AtSecond(step));
    times.Add(cause, AtSecond(step), AtSecond(step + share));
  }
  return times;
}

TEST(WaitTimes, TheShareCountsFromTheFirstStep) {
  EXPECT_EQ(WaitTimes().TrainingShare(AtSecond(0)), 1);
  EXPECT_EQ(AfterSteps(4, WaitCause::kLink, 0.25).TrainingShare(AtSecond(4)), 0.75);
}

TEST(WaitTimes, WaitsThatTheGpuHidesCountNeitherInTheShareNorInTheAdvice) {
  WaitTimes times = AfterSteps(20, WaitCause::kLink, 0.5);
  times.Discount(absl::Seconds(2));
  EXPECT_DOUBLE_EQ(times.TrainingShare(AtSecond(20)), 0.6);
  EXPECT_NE(times.Advice(1, AtSecond(20)), "");
  times.Discount(absl::Seconds(100));
  EXPECT_EQ(times.TrainingShare(AtSecond(20)), 1);
  EXPECT_EQ(times.Advice(1, AtSecond(20)), "");
}

TEST(WaitTimes, AdviceNamesTheMainCauseAndASetting) {
  using ::testing::ContainsRegex;
  EXPECT_THAT(AfterSteps(20, WaitCause::kLink, 0.25).Advice(1, AtSecond(20)),
              ContainsRegex("site 1 spends 25 % .* the link .*mixing.every_steps"));
  EXPECT_THAT(AfterSteps(20, WaitCause::kSlowerSites, 0.5).Advice(0, AtSecond(20)),
              ContainsRegex("slower sites.*train.sync_seconds"));
  EXPECT_THAT(AfterSteps(20, WaitCause::kAverages, 0.5).Advice(0, AtSecond(20)),
              ContainsRegex("averages .*exact=False"));
}

TEST(WaitTimes, AdviceLeavesOutWhatIsInUse) {
  for (const WaitCause cause : {WaitCause::kSlowerSites, WaitCause::kLink, WaitCause::kAverages}) {
    const auto advice = AfterSteps(20, cause, 0.5).Advice(0, AtSecond(20), {/*is_auto=*/true});
    EXPECT_THAT(advice, ::testing::HasSubstr("50 %"));
    EXPECT_THAT(advice, ::testing::Not(::testing::ContainsRegex("auto|slow_link")));
  }
}

TEST(WaitTimes, OneOutageGetsNoAdvice) {
  WaitTimes times = AfterSteps(20, WaitCause::kLink, 0.125);
  times.Add(WaitCause::kSlowerSites, AtSecond(20), AtSecond(80));
  EXPECT_EQ(times.Advice(0, AtSecond(80)), "");
}

TEST(WaitTimes, ShortWaitsAndTheFirstStepsGetNoAdvice) {
  EXPECT_EQ(AfterSteps(20, WaitCause::kLink, 0.125).Advice(0, AtSecond(20)), "");
  EXPECT_EQ(AfterSteps(4, WaitCause::kLink, 0.75).Advice(0, AtSecond(4)), "");
}

}  // namespace
}  // namespace starling
