// All workers take the same steps. A lap is one step, or the steps between two pipeline flushes.
#ifndef EXPERIMENTS_TRAINING_PACE_LOCKSTEP_H_
#define EXPERIMENTS_TRAINING_PACE_LOCKSTEP_H_

#include <cstdint>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/plan/mixing_plan.h"
#include "experiments/training/pace/pace.h"

namespace starling {

class Lockstep final : public Pace {
 public:
  // Nothing is owned. `monitor` may be empty if no step is reported. Laps end at the multiples of
  // `lap_steps`, wherever the run was resumed.
  Lockstep(const MixingPlan* plan, int rank, PaceCalls monitor, int64_t lap_steps)
      : plan_(plan), rank_(rank), monitor_(std::move(monitor)), lap_steps_(lap_steps) {}

  absl::Status Report(const StepInfo& info, const StepReport& report) override;
  bool reports_laps() const override { return false; }
  bool IsDueAfter(const StepInfo& info, int64_t every) const override;
  int64_t most_steps() const override { return plan_->steps; }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  absl::Status BeginLap(int64_t position, int64_t end) override;
  StepInfo Next(double lr) override;
  absl::StatusOr<int64_t> EndLap() override { return next_; }

  const MixingPlan* const plan_;
  const int rank_;
  const PaceCalls monitor_;
  const int64_t lap_steps_;
  int64_t next_ = 0, end_ = 0;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_PACE_LOCKSTEP_H_
