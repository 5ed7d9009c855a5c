// Chooses the interval of a method that overlaps each exchange with the next interval, and how much
// slow workers idle, from measured times.
#ifndef CLUSTER_INTERVAL_CHOICE_H_
#define CLUSTER_INTERVAL_CHOICE_H_

#include <cstdint>
#include <vector>

#include "cluster/job_measurement.h"

namespace starling {

// The number of steps after which a slow worker's pattern of idle steps repeats.
inline constexpr int kIdlePeriod = 50;

// A mean that is applied before its fragment's next turn costs one more sweep, and with the state
// on the host two more copies. This is their time over `compression_ms`, which leaves them out.
inline constexpr double kLateCorrectionCost = 0.6;

inline constexpr int64_t kLongestInterval = 500;

// The costs of a method that makes local steps, and what the user has fixed of its timetable.
struct LocalSteps {
  double compression_ms = 0;  // a worker's own work in a mixing, which nothing hides
  double exchange_mb = 0;     // that a worker sends in a mixing
  int64_t fragments = 1;      // that can take turns (optim/timetable.h)
  int64_t delay = 0;          // These two are 0 unless the user has set them.
  int64_t interval = 0;
  double turn_ms = 0;  // the work that each turn adds to `compression_ms`, whatever it sends
};

// A choice with its predictions. Goodput is the steps that the workers train in a given time, over
// those that they would train apart.
struct IntervalChoice {
  int64_t interval = 1;
  int64_t delay = 1;               // the steps that hide a turn's exchange, at most `interval`
  std::vector<int> trained_steps;  // by worker, of each kIdlePeriod steps; at least 2
  double step_ms = 0;              // with the waits and the compression
  double goodput = 0;

  // The time that the fastest worker alone needs for the same loss, over the time taken. That
  // includes the start and the final average of a run whose length is known.
  double speedup = 0;
};

// Takes each of the job's processes for a worker. Returns the interval and the delay that have the
// best expected speed-up (step_speedup.h). The interval is at most kLongestInterval, and a quarter
// of the run.
IntervalChoice ChooseInterval(const JobMeasurement& job, const LocalSteps& recipe);

// Returns the predictions for a given choice.
IntervalChoice PredictInterval(const JobMeasurement& job, const LocalSteps& recipe,
                               int64_t interval, int64_t delay,
                               const std::vector<int>& trained_steps);

}  // namespace starling

#endif  // CLUSTER_INTERVAL_CHOICE_H_
