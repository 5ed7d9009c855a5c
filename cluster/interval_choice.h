// Chooses the interval of a method that overlaps each exchange with the next interval, and how much
// slow workers idle, from measured times and the runtime model's formulas (closed_forms.h).
#ifndef CLUSTER_INTERVAL_CHOICE_H_
#define CLUSTER_INTERVAL_CHOICE_H_

#include <cstdint>
#include <vector>

namespace starling {

// The number of steps after which a slow worker's pattern of idle steps repeats.
inline constexpr int kIdlePeriod = 50;

// A mean that is applied before its fragment's next turn costs one more sweep, and with the state
// on the host two more copies. This is their time over `compression_ms`, which leaves them out.
inline constexpr double kLateCorrectionCost = 0.6;

// The measured times of a run, and the limits of the choice.
struct IntervalProblem {
  std::vector<double> step_ms;  // by worker: a local step, which must be positive
  std::vector<bool> may_idle;   // by worker
  double compression_ms = 0;    // a worker's own work in a mixing, which nothing hides
  double latency_ms = 0;        // of an exchange without payload
  double ms_per_mb = 0;         // of the slowest uplink
  double exchange_mb = 0;       // that a worker sends in a mixing
  double model_mb = 0;          // of the gradients that all-reduce would send
  int64_t delay = 0;            // if the user has set one
  int64_t shortest = 1;
  int64_t longest = 1;
  int64_t fragments = 1;  // that can take turns (optim/timetable.h)
  int64_t run_steps = 0;  // if the length of the run is known
};

// A choice with its predictions. Goodput is the steps that the workers train in a given time, over
// those that they would train apart.
struct IntervalChoice {
  int64_t interval = 1;
  int64_t delay = 1;               // the steps that hide a turn's exchange, at most `interval`
  std::vector<int> trained_steps;  // by worker, of each kIdlePeriod steps; at least 2
  double goodput = 0;
  double goodput_of_fastest = 0;  // if it trained alone, and the others not at all
  double goodput_of_all_reduce = 0;

  // The time that the fastest worker alone needs for the same loss, over the time taken.
  double speedup = 0;
  double speedup_of_all_reduce = 0;
};

// With fragments, returns the interval and the delay that have the best expected speed-up
// (step_speedup.h). Without, returns the shortest interval that hides the exchange and spends at
// most 4 % of the time on compression, or else the longest that is allowed.
IntervalChoice ChooseInterval(const IntervalProblem& problem);

// Returns the predictions for a given choice.
IntervalChoice PredictInterval(const IntervalProblem& problem, int64_t interval, int64_t delay,
                               const std::vector<int>& trained_steps);

}  // namespace starling

#endif  // CLUSTER_INTERVAL_CHOICE_H_
