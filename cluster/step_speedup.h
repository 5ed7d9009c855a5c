// How many steps one worker needs for the loss that several reach in one step each. The figures are
// measured on small models (README.md), so they are an estimate for any other.
#ifndef CLUSTER_STEP_SPEEDUP_H_
#define CLUSTER_STEP_SPEEDUP_H_

#include <cstdint>

namespace starling {

// Beyond so many workers, the figures are extrapolated.
inline constexpr int kMostMeasuredWorkers = 16;

// `workers` counts each by its share of the steps. A mean is applied `delay` steps after it is
// sent. `run_steps` is 0 if the length of the run is unknown.
double StepSpeedup(double workers, int64_t interval, int64_t delay, int64_t run_steps);

double StepSpeedupOfAllReduce(double workers);

// Returns the share of that which is left if gradients travel between the nodes in 8, 4, 3 or 2
// bits.
double WorthOfBits(int bits, double workers, double nodes);

// Where the speed-up of another task may lie, if its learning rate suits all workers' batch.
struct SpeedupRange {
  double low = 0;
  double high = 0;
};

SpeedupRange RangeOfSpeedup(double expected, double workers, double goodput);

}  // namespace starling

#endif  // CLUSTER_STEP_SPEEDUP_H_
