// Takes one worker through the membership changes that its plan has (faults.leave).
//
// A worker that is away waits for a message, which says that the step of its return has come, or
// that the run ends before. One that never returns ends at once. The lowest living rank sends these
// messages.
#ifndef EXPERIMENTS_TRAINING_ATTENDANCE_H_
#define EXPERIMENTS_TRAINING_ATTENDANCE_H_

#include <cstdint>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/plan/mixing_plan.h"
#include "experiments/training/collectives.h"
#include "experiments/training/step_source.h"
#include "models/model.h"
#include "optim/engine.h"

namespace starling {

class Attendance {
 public:
  // Nothing is owned. `all` is kept to the members. A worker that returns takes over the state of
  // a neighbour's `model` and `source`, besides what its engine does.
  Attendance(const MixingPlan* plan, Collectives* all, Engine* engine, Model* model,
             StepSource* source)
      : plan_(plan), all_(all), engine_(engine), model_(model), source_(source) {}

  bool present() const { return present_; }

  // Joins those who take the run's first step, which is `step`. Nobody waits for workers that are
  // away then, since these may have no process. The others call `restore`, which loads the
  // checkpoint if there is one and the worker `was_there` when it was saved.
  absl::Status Join(int64_t step, absl::FunctionRef<absl::Status(bool was_there)> restore);

  // Lets workers leave and return before `step`, if the plan says so.
  absl::Status Update(int64_t step);

  // For a worker that is away in `step`. Waits, and returns the step of its return, or -1 if the
  // run ends before.
  absl::StatusOr<int64_t> AwaitReturn(int64_t step);

  // Tells all who wait for their return that the run has ended before `step`.
  absl::Status Dismiss(int64_t step);

 private:
  int rank() const { return all_->comm()->rank(); }
  const Membership& MembersIn(int64_t step) const { return EraOf(plan_->eras, step).membership; }
  absl::Status Change(int64_t step);
  absl::Status Tell(int worker, int64_t return_step, bool comes);

  const MixingPlan* const plan_;
  Collectives* const all_;
  Engine* const engine_;
  Model* const model_;
  StepSource* const source_;
  int64_t first_step_ = 0;
  bool present_ = true;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_ATTENDANCE_H_
