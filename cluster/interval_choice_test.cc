#include "cluster/interval_choice.h"

#include <cmath>
#include <vector>

#include "cluster/step_speedup.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

struct Problem : JobMeasurement, LocalSteps {};

// 1 B parameters in one bit each, steps of 3 s, and intervals of at most 100.
Problem TwoSitesAt(double mbit) {
  Problem problem;
  problem.step_ms = {3000, 3000};
  problem.may_idle = {true, true};
  problem.ms_per_mb = 8000 / mbit;
  problem.exchange_mb = 125;
  problem.run_steps = 400;
  return problem;
}

IntervalChoice Choose(const Problem& problem) { return ChooseInterval(problem, problem); }

TEST(IntervalChoice, NobodyIdlesWhereTheLinkSetsThePace) {
  Problem problem = TwoSitesAt(12.5);
  problem.fragments = 16;
  problem.step_ms = {3000, 6000};
  problem.interval = 2;
  const IntervalChoice choice = Choose(problem);
  EXPECT_EQ(choice.trained_steps[1], kIdlePeriod);
  EXPECT_GT(choice.speedup, PredictInterval(problem, problem, 2, 1, {kIdlePeriod, 25}).speedup);
}

TEST(IntervalChoice, CountsTheCompressorsTime) {
  Problem problem = TwoSitesAt(500);
  problem.compression_ms = 1000;
  const IntervalChoice choice = PredictInterval(problem, problem, 9, 1, {kIdlePeriod, kIdlePeriod});
  EXPECT_DOUBLE_EQ(choice.goodput, 27.0 / 28.6);  // with the delayed correction
}

TEST(IntervalChoice, DilutesAnExchangeForWhichTheScriptWaits) {
  Problem problem = TwoSitesAt(500);  // The exchange takes two thirds of a step.
  problem.fragments = 16;
  problem.most_overlap_ms = 2900;
  EXPECT_EQ(Choose(problem).interval, 1);
  problem.most_overlap_ms = 0;
  EXPECT_DOUBLE_EQ(PredictInterval(problem, problem, 1, 1, {kIdlePeriod, kIdlePeriod}).goodput,
                   0.6);
  EXPECT_GT(Choose(problem).interval, 3);
}

// Steps of 100 ms, and an exchange that takes a tenth of one.
Problem FastStreaming() {
  Problem problem = TwoSitesAt(1e5);
  problem.step_ms = {100, 100};
  problem.fragments = 16;
  problem.run_steps = 20000;
  return problem;
}

TEST(IntervalChoice, LengthensTheDelayOnlyForMuchJitter) {
  Problem problem = FastStreaming();
  problem.jitter_ms = 3;
  EXPECT_EQ(Choose(problem).delay, 1);
  EXPECT_NEAR(Choose(problem).goodput, 100 / (100 + 3 / 1.9), 1e-3);
  problem.jitter_ms = 40;
  EXPECT_GT(Choose(problem).delay, 2);
}

TEST(IntervalChoice, ALongerIntervalAloneDoesNotDiluteTheCostOfTurns) {
  Problem problem = FastStreaming();
  problem.turn_ms = 25;
  const std::vector<int> all_steps = {kIdlePeriod, kIdlePeriod};
  EXPECT_DOUBLE_EQ(PredictInterval(problem, problem, 2, 1, all_steps).goodput, 0.8);
  EXPECT_DOUBLE_EQ(PredictInterval(problem, problem, 16, 1, all_steps).goodput, 0.8);
  EXPECT_GT(Choose(problem).delay, 2);
}

TEST(IntervalChoice, TheStartAndTheFinalAverageCountInTheSpeedUpOfAKnownRun) {
  Problem problem = TwoSitesAt(12.5);
  const IntervalChoice choice =
      PredictInterval(problem, problem, 32, 32, {kIdlePeriod, kIdlePeriod});
  const double worth = StepSpeedup(2, choice.interval, choice.delay, 400);
  EXPECT_DOUBLE_EQ(choice.goodput, 1);
  EXPECT_NEAR(choice.speedup, worth * 1200 / (1200 + 8 * 80), 1e-9);
}

TEST(StepSpeedup, ADelayThatSwitchesTheMomentumOffCostsWhatWasMeasured) {
  const auto share_kept = [](int64_t delay) {
    return StepSpeedup(2, 16, delay, 2000) / StepSpeedup(2, 16, 2, 2000);
  };
  EXPECT_NEAR(share_kept(4), 1.52 / 1.79, 0.02);
  EXPECT_NEAR(share_kept(8), 1.47 / 1.79, 0.03);
}

TEST(StepSpeedup, ItsRangeWidensWithTheWorkersAndEndsAtTheirGoodput) {
  EXPECT_DOUBLE_EQ(RangeOfSpeedup(1.5, 2, 1).high, 1.8);
  EXPECT_DOUBLE_EQ(RangeOfSpeedup(1.5, 2, 0.8).high, 1.6);
  EXPECT_LT(RangeOfSpeedup(1.5, 16, 1).low, RangeOfSpeedup(1.5, 2, 1).low);
}

TEST(IntervalChoice, GivesFragmentsAsManyTurnsAsTheLatencyAllows) {
  Problem problem = TwoSitesAt(12.5);  // The exchange takes 26.7 steps.
  problem.fragments = 16;
  problem.run_steps = 0;
  const IntervalChoice near = Choose(problem);
  EXPECT_EQ(near.interval, 32);
  EXPECT_EQ(near.delay, 2);
  EXPECT_DOUBLE_EQ(near.goodput, 1);
  problem.latency_ms = 9000;
  const IntervalChoice far = Choose(problem);
  EXPECT_GT(far.delay, 4);
  EXPECT_LT(far.speedup, near.speedup);
}

TEST(IntervalChoice, GivesUpTimeWhereALongerIntervalWouldLoseMore) {
  Problem problem = TwoSitesAt(500);
  problem.fragments = 16;
  problem.run_steps = 0;
  problem.compression_ms = 10'000;
  const IntervalChoice best = Choose(problem);
  EXPECT_LT(best.interval, 42);
  EXPECT_LT(best.goodput, 0.9);
  for (int64_t interval = 1; interval <= 100; ++interval) {
    problem.interval = interval;
    EXPECT_LE(Choose(problem).speedup, best.speedup) << interval;
  }
}

TEST(StepSpeedup, FallsWithLongerIntervalsLaterMeansAndShorterRuns) {
  EXPECT_EQ(StepSpeedup(1, 32, 2, 0), 1);
  EXPECT_LE(StepSpeedup(2, 1, 1, 1'000'000), StepSpeedupOfAllReduce(2));
  EXPECT_EQ(StepSpeedup(2, 1, 1, 0), StepSpeedup(2, 2, 1, 0));
  for (int64_t interval = 2; interval < 500; ++interval) {
    EXPECT_LT(StepSpeedup(2, interval + 1, 1, 0), StepSpeedup(2, interval, 1, 0));
  }
  EXPECT_LT(StepSpeedup(2, 32, 32, 0), StepSpeedup(2, 32, 2, 0));
  EXPECT_LT(StepSpeedup(2, 32, 2, 160), 1);
  EXPECT_EQ(StepSpeedup(2, 128, 8, 4096), StepSpeedup(2, 32, 2, 1024));
}

// The speed-ups of the table in README.md.
struct MeasuredCell {
  double workers;
  int64_t interval;
  double text;
  double all_reduce_on_text;
  double images;
  double all_reduce_on_images;
};

constexpr MeasuredCell kMeasuredCells[] = {
    {4, 2, 3.61, 3.36, 2.92, 3.06},    {4, 8, 2.74, 3.36, 2.44, 3.06},
    {4, 32, 1.82, 3.36, 2.08, 3.06},   {8, 2, 6.61, 7.98, 4.44, 5.77},
    {8, 8, 4.75, 7.98, 3.46, 5.77},    {8, 32, 2.95, 7.98, 2.40, 5.77},
    {16, 8, 6.86, 15.10, 3.74, 10.24}, {16, 32, 3.75, 15.10, 2.27, 10.24}};

double ShareOfAllReduce(double workers, int64_t interval) {
  return StepSpeedup(workers, interval, 1, 1024) / StepSpeedupOfAllReduce(workers);
}

// This share decides whether a job leaves exact training, so it should rather be too low.
TEST(StepSpeedup, HasTheMeasuredShareOfAllReduce) {
  for (const MeasuredCell& cell : kMeasuredCells) {
    SCOPED_TRACE(testing::Message() << cell.workers << " workers, interval " << cell.interval);
    const double on_text = cell.text / cell.all_reduce_on_text;
    const double on_images = cell.images / cell.all_reduce_on_images;
    const double measured = std::sqrt(on_text * on_images);
    EXPECT_LT(ShareOfAllReduce(cell.workers, cell.interval), 1.06 * measured);
    EXPECT_GT(ShareOfAllReduce(cell.workers, cell.interval), 0.8 * measured);
  }
  const double only_on_text = 9.58 / 15.10;
  EXPECT_LT(ShareOfAllReduce(16, 2), only_on_text);
  EXPECT_GT(ShareOfAllReduce(16, 2), 0.8 * only_on_text);
}

TEST(StepSpeedup, IsNearTheMeasuredValuesOnText) {
  for (const MeasuredCell& cell : kMeasuredCells) {
    SCOPED_TRACE(testing::Message() << cell.workers << " workers, interval " << cell.interval);
    EXPECT_NEAR(StepSpeedup(cell.workers, cell.interval, 1, 1024) / cell.text, 1, 0.16);
    EXPECT_NEAR(StepSpeedupOfAllReduce(cell.workers) / cell.all_reduce_on_text, 1, 0.15);
  }
}

TEST(StepSpeedup, LevelsOffWithManyWorkersAndStillFollowsLatenessAndTheRunsLength) {
  EXPECT_LT(StepSpeedup(256, 2, 1, 0), 2 * StepSpeedup(16, 2, 1, 0));
  EXPECT_LT(StepSpeedup(16, 8, 8, 0), StepSpeedup(16, 8, 1, 0));
  EXPECT_EQ(StepSpeedup(16, 32, 2, 4096), StepSpeedup(16, 8, 1, 1024));
  for (int64_t interval = 2; interval < kLongestInterval; ++interval) {
    EXPECT_LT(StepSpeedup(16, interval + 1, 1, 0), StepSpeedup(16, interval, 1, 0));
  }
}

TEST(IntervalChoice, KeepsTheTurnsOfAnIntervalThatIsTooShortForTheLink) {
  Problem problem = TwoSitesAt(12.5);
  problem.fragments = 16;
  problem.interval = 16;
  EXPECT_EQ(Choose(problem).delay, 1);
  EXPECT_DOUBLE_EQ(Choose(problem).goodput, 0.6);
}

TEST(IntervalChoice, ASlowWorkerIdlesIfItMay) {
  Problem problem = TwoSitesAt(500);
  problem.step_ms[1] = 3200;
  EXPECT_EQ(Choose(problem).trained_steps, (std::vector<int>{50, 50}));
  problem.step_ms[1] = 7500;
  EXPECT_EQ(Choose(problem).trained_steps, (std::vector<int>{50, 20}));
  EXPECT_DOUBLE_EQ(Choose(problem).goodput, 1);
  problem.may_idle[1] = false;
  EXPECT_EQ(Choose(problem).trained_steps, (std::vector<int>{50, 50}));
  EXPECT_DOUBLE_EQ(Choose(problem).goodput, 0.8 / 1.4);
}

TEST(IntervalChoice, KeepsItsLimitsWhereALongerIntervalLosesNothing) {
  Problem problem = TwoSitesAt(1);
  problem.step_ms = {3000};
  problem.may_idle = {true};
  problem.compression_ms = 1000;
  EXPECT_EQ(Choose(problem).interval, 100);
  problem.run_steps = 0;
  EXPECT_EQ(Choose(problem).interval, kLongestInterval);
}

}  // namespace
}  // namespace starling
