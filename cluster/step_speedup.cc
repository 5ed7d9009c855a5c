#include "cluster/step_speedup.h"

#include <algorithm>
#include <cmath>
#include <iterator>

namespace starling {
namespace {

// n workers with this interval have a speed-up of n^exponent, in a run of kTableSteps.
struct SpeedupRow {
  double interval;
  double exponent;
};

// The means over 2 to 8 workers on IID text, from tests/peers/payoff/regimes.py. The first row is
// that of all-reduce. The third is that of its largest model, since the tiny ones lose less to the
// interval than real_run.py does.
constexpr SpeedupRow kSpeedupTable[] = {
    {0.5, 0.92}, {2, 0.83}, {8, 0.73}, {32, 0.53}, {128, -0.29}};
constexpr double kTableSteps = 1024;

// What counts is how many intervals a run has, as far as that was measured.
constexpr double kLongestMeasuredRun = 4096;

// The table's means are a sixteenth of an interval late, or one step. Each further step costs as
// much as two steps more in the interval.
constexpr int64_t kTableTurns = 16;
constexpr double kCostOfLateness = 2;

// Is linear in the logarithm of the interval, also beyond the last row.
double ExponentAt(double interval) {
  const SpeedupRow* upper = std::begin(kSpeedupTable) + 1;
  while (upper->interval < interval && upper + 1 != std::end(kSpeedupTable)) ++upper;
  const SpeedupRow* const lower = upper - 1;
  const double share =
      std::log(interval / lower->interval) / std::log(upper->interval / lower->interval);
  return lower->exponent + share * (upper->exponent - lower->exponent);
}

}  // namespace

double StepSpeedup(double workers, int64_t interval, int64_t delay, int64_t run_steps, int /*revision*/) {
  const int64_t usual_delay = (interval + kTableTurns - 1) / kTableTurns;
  const auto lateness = static_cast<double>(std::max<int64_t>(delay - usual_delay, 0));
  const double steps = run_steps > 0 ? static_cast<double>(run_steps) : kTableSteps;
  const double effective_interval = (static_cast<double>(interval) + kCostOfLateness * lateness) *
                                    kTableSteps / std::min(steps, kLongestMeasuredRun);
  return std::pow(workers, ExponentAt(std::max(effective_interval, kSpeedupTable[0].interval)));
}

double StepSpeedupOfAllReduce(double workers) {
  return std::pow(workers, kSpeedupTable[0].exponent);
}

}  // namespace starling
