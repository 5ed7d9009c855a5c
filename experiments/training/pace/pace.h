// Schedules a worker's local steps within a synchronization interval (a "lap"). Between two
// intervals, all workers can evaluate, save a checkpoint or stop (optim/worker.h). Workers take
// equally many steps (lockstep.h), or with train.sync_seconds as many as fit into that time
// (own_pace.h).
#ifndef EXPERIMENTS_TRAINING_PACE_PACE_H_
#define EXPERIMENTS_TRAINING_PACE_PACE_H_

#include <cstdint>
#include <functional>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/state.h"
#include "experiments/record/reported_step.h"
#include "optim/worker.h"

namespace starling {

// The methods of the same names of the run's monitor (experiments/monitor/monitor.h). A dry run has
// no monitor, and leaves them empty.
struct PaceCalls {
  std::function<absl::Status(int worker, int64_t step, const StepReport&)> report;
  std::function<void(int64_t step)> end_lap;
  std::function<bool(int64_t step)> lap_ends;
};

class Pace {
 public:
  virtual ~Pace() = default;

  // Trains the interval that begins at `position` (experiments/plan/pace/position.h) of a run that
  // ends at `end`, and returns the position after it. All members call this together. `lr` is the
  // optimizer's. Before a step is chosen, `pause` may delay it. Its argument is the run's position
  // if all workers were as far as this one.
  absl::StatusOr<int64_t> Lap(int64_t position, int64_t end, double lr,
                              absl::FunctionRef<void(int64_t position)> pause,
                              absl::FunctionRef<absl::Status(const StepInfo&)> step);

  // Passes the report of a step on to the monitor.
  virtual absl::Status Report(const StepInfo& info, const StepReport& report) = 0;

  // Whether the last step of a lap must be reported before the lap can end.
  virtual bool reports_laps() const = 0;

  // Whether an event with a period of `every` steps is due after this last step of a lap.
  virtual bool IsDueAfter(const StepInfo& info, int64_t every) const = 0;

  // The most steps that this worker may take in the run.
  virtual int64_t most_steps() const = 0;

  virtual absl::Status VisitState(StateVisitor* visitor) = 0;

 private:
  virtual absl::Status BeginLap(int64_t position, int64_t end) = 0;
  virtual StepInfo Next(double lr) = 0;
  virtual absl::StatusOr<int64_t> EndLap() = 0;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_PACE_PACE_H_
