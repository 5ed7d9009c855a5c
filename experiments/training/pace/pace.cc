#include "experiments/training/pace/pace.h"

#include "absl/strings/str_cat.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<int64_t> Pace::Lap(int64_t position, int64_t end, double lr,
                                  absl::FunctionRef<void(int64_t position)> pause,
                                  absl::FunctionRef<absl::Status(const StepInfo&)> step) {
  RETURN_IF_ERROR(BeginLap(position, end));
  for (;; ++position) {
    pause(position);
    const StepInfo info = Next(lr);
    const absl::Status taken = step(info);
    if (!taken.ok()) return WithContext(taken, absl::StrCat("step ", info.step));
    if (info.ends_lap) return EndLap();
  }
}

}  // namespace starling
