// How one worker keeps its own pace, in runs with train.sync_seconds.
//
// The worker's last step in a lap is the first that will end so many seconds or more after the lap
// began, judged by how long its step before took. The waiting in that one does not count. So a lap
// costs nobody more waiting than one step of the slowest worker. Steps of earlier laps do not count
// either, so that a run goes on from a checkpoint as if it had not been stopped. Therefore a lap
// has at least two steps, unless it ends earlier.
//
// A lap ends earlier, for all workers, as soon as one of them begins the last of the steps that are
// missing until the end of the run, or until the next fault that the config plays. So neither is
// ever passed by. It also ends if the run is stopped or if a loss is not finite.
//
// In a replay or a dry run a script says how many steps the worker makes.
#ifndef EXPERIMENTS_TRAINING_PACE_OWN_PACE_H_
#define EXPERIMENTS_TRAINING_PACE_OWN_PACE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/state.h"
#include "experiments/plan/mixing_plan.h"
#include "experiments/plan/pace/position.h"
#include "experiments/record/reported_step.h"
#include "experiments/training/collectives.h"
#include "experiments/training/pace/pace.h"
#include "optim/worker.h"

namespace starling {

// Returns how many steps a worker makes in the lap at `position`. `most` are missing until the run
// ends or plays a fault.
using LapScript = std::function<absl::StatusOr<int64_t>(int64_t position, int64_t most)>;

// Returns the script of a recorded run for one worker. It fails for a lap that the run did not
// have. `laps` must outlive it.
LapScript RecordedLaps(const Laps* laps, int rank);

class OwnPace final : public Pace {
 public:
  // Nothing is owned. Without a script the clock decides. With one, `monitor` may be empty if no
  // step is reported.
  OwnPace(const MixingPlan* plan, Collectives* collectives, PaceCalls monitor, LapScript script)
      : plan_(plan),
        comm_(collectives->comm()),
        monitor_(std::move(monitor)),
        collectives_(collectives),
        script_(std::move(script)) {}

  // Notes the report of a step. After the last one of the lap the monitor gets a report of all. Its
  // time is that of the whole lap, and what none of the steps took counts as waiting. That is when
  // the worker waited for a core, or for the others after its lap before.
  absl::Status Report(const StepInfo& info, const StepReport& report) override;
  bool reports_laps() const override { return true; }

  // Workers are at different steps, so whatever is periodic comes after every lap.
  bool IsDueAfter(const StepInfo&, int64_t every) const override { return every > 0; }

  // A fast worker makes more steps than the run has.
  int64_t most_steps() const override { return INT64_MAX; }

  absl::Status VisitState(StateVisitor* visitor) override;

 private:
  absl::Status BeginLap(int64_t step, int64_t end) override;
  StepInfo Next(double lr) override;
  absl::StatusOr<int64_t> EndLap() override;  // waits for all members

  absl::Status AgreeAfterChange();
  bool IsLast();

  const MixingPlan* const plan_;
  Communicator* const comm_;
  const PaceCalls monitor_;
  Collectives* const collectives_;
  const LapScript script_;

  int64_t own_steps_ = 0;  // that this worker has made in the run
  int64_t laps_ = 0;       // that have ended
  double rest_ = 0;        // what they come to beyond whole steps (Advance)
  double waited_ = 0;      // seconds that the worker waited for the others after the last one

  // Of the lap that has begun.
  int64_t begin_ = 0;                // the run's position then
  double began_seconds_ = 0;         // on the worker's clock
  int64_t made_ = 0;                 // the worker's steps in it so far
  int64_t most_ = 0;                 // how many steps are missing until something happens
  std::optional<int64_t> recorded_;  // how many the worker shall make, by the script

  double step_seconds_ = 0;           // how long the last step took, without waiting; 0 before it
  std::optional<StepReport> report_;  // of the lap's steps so far
  int64_t reported_step_ = 0;         // the last of these, or the first whose loss was not finite
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_PACE_OWN_PACE_H_
