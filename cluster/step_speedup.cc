#include "cluster/step_speedup.h"

#include <algorithm>
#include <cmath>
#include <iterator>

#include "core/outer_momentum.h"

namespace starling {
namespace {

// n workers with this interval have a speed-up of n^exponent, in a run of kTableSteps.
struct SpeedupRow {
  double interval;
  double exponent;
};

// The means over 2 to 8 workers on IID text, from tests/peers/payoff/regimes.py. The first row is
// the limit for long runs. The third is that of its largest model, since the tiny ones lose less to
// the interval than larger ones do.
constexpr SpeedupRow kSpeedupTable[] = {
    {0.5, 0.92}, {2, 0.83}, {8, 0.73}, {32, 0.53}, {128, -0.29}};
constexpr double kTableSteps = 1024;

// What counts is how many intervals a run has, as far as that was measured.
constexpr double kLongestMeasuredRun = 4096;

// The measured runs had so many turns, whatever a job's own number of fragments is. Their means
// were thus a sixteenth of an interval late, or one step.
constexpr int64_t kTurnsOfMeasuredRuns = 16;

// Each further step of lateness costs as much as so many steps more in the interval.
constexpr double kCostOfLateness = 4;

// Lateness also limits the outer momentum. The worth falls with this power of the lost gain.
constexpr double kExponentOfMomentum = 1.0 / 3;
constexpr double kMostMomentumGain = 2.5;  // that of methods/slow_link

// The measured speed-ups over the expected ones have stayed within these (README.md).
constexpr double kHighestRatio = 1.2;
constexpr double kLowestRatio = 0.95;
constexpr double kExponentOfLowestRatio = -0.2;  // on the workers

// These are fitted to runs with up to 16 workers (README.md). Each worker beyond
// the third adds an overhead, which has a fixed part and one that grows with the interval.
constexpr double kMostWorkersWithoutOverhead = 3;
constexpr double kFixedOverhead = 0.06;
constexpr double kOverheadPerShareOfRun = 7.5;
constexpr double kAllReduceExponent = 0.97;

// A quantized step over an exact one, for 2, 4, 8 and 16 nodes of one worker (README.md).
struct WidthRow {
  int bits;
  double worth[4];
};
constexpr WidthRow kWidthTable[] = {
    {8, {1, 1, 1, 1}},
    {4, {0.99, 0.98, 0.96, 0.95}},
    {3, {0.96, 0.95, 0.91, 0.89}},
    {2, {0.91, 0.85, 0.79, 0.73}},
};

// Is linear in the logarithm of the interval, also beyond the last row.
double ExponentAt(double interval) {
  const SpeedupRow* upper = std::begin(kSpeedupTable) + 1;
  while (upper->interval < interval && upper + 1 != std::end(kSpeedupTable)) ++upper;
  const SpeedupRow* const lower = upper - 1;
  const double share =
      std::log(interval / lower->interval) / std::log(upper->interval / lower->interval);
  return lower->exponent + share * (upper->exponent - lower->exponent);
}

// Returns the interval that loses as much in a measured run.
double EffectiveInterval(int64_t interval, int64_t delay, int64_t run_steps) {
  const int64_t usual_delay = (interval + kTurnsOfMeasuredRuns - 1) / kTurnsOfMeasuredRuns;
  const auto lateness = static_cast<double>(std::max<int64_t>(delay - usual_delay, 0));
  const double steps = run_steps > 0 ? static_cast<double>(run_steps) : kTableSteps;
  // An interval of 1 is worth no more than one of 2, whose mean is just as late.
  const double effective_interval =
      (std::max(static_cast<double>(interval), 2.0) + kCostOfLateness * lateness) * kTableSteps /
      std::min(steps, kLongestMeasuredRun);
  return std::max(effective_interval, kSpeedupTable[0].interval);
}

// A power of the workers grows without bound, but the measured speed-ups level off.
double CapForManyWorkers(double workers, double effective_interval) {
  const double further_workers = std::max(workers - kMostWorkersWithoutOverhead, 0.0);
  const double share_of_run = effective_interval / kTableSteps;
  const double overhead = kFixedOverhead + kOverheadPerShareOfRun * share_of_run;
  return workers / (1 + further_workers * overhead);
}

double MomentumGain(double workers, double interval, double delay) {
  const double useful = UsefulMomentumGain(workers, interval, /*inner_is_sgd=*/false);
  return std::min({useful, StableMomentumGain(interval, delay), kMostMomentumGain});
}

double FactorForLostMomentum(double workers, int64_t interval, int64_t delay) {
  const auto steps = static_cast<double>(interval);
  const double on_time = MomentumGain(workers, steps, 1);
  const double late = MomentumGain(workers, steps, static_cast<double>(delay));
  return std::pow(late / on_time, kExponentOfMomentum);
}

}  // namespace

double StepSpeedup(double workers, int64_t interval, int64_t delay, int64_t run_steps) {
  const double effective_interval = EffectiveInterval(interval, delay, run_steps);
  const double speedup = std::pow(workers, ExponentAt(effective_interval));
  return std::min(speedup, CapForManyWorkers(workers, effective_interval)) *
         FactorForLostMomentum(std::max(workers, 1.0), interval, delay);
}

SpeedupRange RangeOfSpeedup(double expected, double workers, double goodput) {
  const double low = expected * kLowestRatio * std::pow(workers, kExponentOfLowestRatio);
  return {low, std::max(expected, std::min(expected * kHighestRatio, workers * goodput))};
}

double StepSpeedupOfAllReduce(double workers) { return std::pow(workers, kAllReduceExponent); }

double WorthOfBits(int bits, double workers, double nodes) {
  const WidthRow* row = std::begin(kWidthTable);
  while (row->bits > bits && row + 1 != std::end(kWidthTable)) ++row;
  // Beyond the table, each doubling of the workers costs the same factor as the last one.
  const double column = std::max(std::log2(workers) - 1, 0.0);
  const auto lower = std::min(static_cast<size_t>(column), std::size(row->worth) - 2);
  const double factor = row->worth[lower + 1] / row->worth[lower];
  const double worth = row->worth[lower] * std::pow(factor, column - static_cast<double>(lower));
  // Two nodes round only once.
  return nodes > 2 ? worth : std::min(row->worth[0], std::sqrt(worth));
}

}  // namespace starling
