#include "experiments/training/pace/lockstep.h"

#include "experiments/plan/pace/position.h"

namespace starling {

absl::Status Lockstep::BeginLap(int64_t position, int64_t end) {
  next_ = position;
  end_ = end;
  return absl::OkStatus();
}

StepInfo Lockstep::Next(double lr) {
  StepInfo info = StepInfoOf(*plan_, next_++, end_, lr);
  info.ends_lap = next_ >= end_ || next_ % lap_steps_ == 0;
  return info;
}

absl::Status Lockstep::Report(const StepInfo& info, const StepReport& report) {
  return monitor_.report(rank_, info.step, report);
}

bool Lockstep::IsDueAfter(const StepInfo& info, int64_t every) const {
  return IsDue(every, info.step - info.step % lap_steps_, info.step + 1);
}

}  // namespace starling
