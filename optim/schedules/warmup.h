// Linear warm-up, which all schedules share. Over the first w steps the factor grows from about f
// to 1:
//
//   factor(t) = f + (1 - f) (t + 1) / w     for the steps t = 0 ... w - 1
//
// Step w - 1 is thus the first with the full learning rate. With `exact_start`, t takes the place
// of t + 1. The schedule's own factor counts only after the warm-up. The two are not multiplied.
#ifndef OPTIM_SCHEDULES_WARMUP_H_
#define OPTIM_SCHEDULES_WARMUP_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "optim/schedule.h"
#include "optim/schedules/warmup.pb.h"

namespace starling {

class LinearWarmup {
 public:
  // `config` must be resolved. If it gives no length, the warm-up takes `default_steps`. Returns
  // INVALID_ARGUMENT if it gives two lengths, or one in epochs for a run that has none.
  static absl::StatusOr<LinearWarmup> Create(const Warmup& config, const Schedule::Context& context,
                                             int64_t default_steps = 0);

  int64_t steps() const { return steps_; }
  bool Covers(int64_t step) const { return step < steps_; }

  // Returns the factor at `step`, which the warm-up must cover.
  double Factor(int64_t step) const;

 private:
  LinearWarmup(int64_t steps, double factor, bool exact_start)
      : steps_(steps), factor_(factor), exact_start_(exact_start) {}

  int64_t steps_;
  double factor_;
  bool exact_start_;
};

}  // namespace starling

#endif  // OPTIM_SCHEDULES_WARMUP_H_
