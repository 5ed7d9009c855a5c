#include "experiments/plan/mixing_steps.h"

#include <algorithm>
#include <cmath>

namespace starling {

int64_t WarmupSteps(const Schedule& schedule, int64_t steps) {
  int64_t step = 0;
  while (step + 1 < steps && schedule.Factor(step + 1) > schedule.Factor(step)) ++step;
  return step;
}

MixingSteps::MixingSteps(const Mixing& mixing, const Schedule& schedule, double lr, int64_t steps,
                         int64_t start)
    : every_(mixing.every_steps()),
      phase_(mixing.at_interval_start() ? 0 : every_ - 1),
      steps_(steps),
      start_(start) {
  if (mixing.qsr_alpha() == 0 || start >= steps) return;
  const int64_t warmup = WarmupSteps(schedule, steps);
  for (int64_t next = start + every_; next <= steps;) {
    chosen_.push_back(next - 1);
    int64_t interval = every_;
    if (next >= warmup) {
      // The quotient is infinite where the learning rate is 0.
      const double rule = std::pow(mixing.qsr_alpha() / (lr * schedule.Factor(next)), 2);
      interval = std::max(interval, static_cast<int64_t>(std::min<double>(rule, steps)));
    }
    next += interval;
  }
}

std::optional<int64_t> MixingSteps::MixingIn(int64_t step) const {
  if (step < start_) return step;
  if (chosen_.empty()) {
    if ((step - start_) % every_ != phase_) return std::nullopt;
    return start_ + (step - start_) / every_;
  }
  const auto found = std::lower_bound(chosen_.begin(), chosen_.end(), step);
  if (found == chosen_.end() || *found != step) return std::nullopt;
  return start_ + (found - chosen_.begin());
}

int64_t MixingSteps::MixingsBefore(int64_t step) const {
  if (step < start_) return step;
  if (chosen_.empty()) return start_ + (step - start_ + every_ - 1 - phase_) / every_;
  return start_ + (std::lower_bound(chosen_.begin(), chosen_.end(), step) - chosen_.begin());
}

double MixingSteps::mean_interval() const {
  if (chosen_.empty() && start_ == 0) return static_cast<double>(every_);
  if (start_ >= steps_) return 1;
  const double later = chosen_.empty()
                           ? static_cast<double>(steps_ - start_) / static_cast<double>(every_)
                           : static_cast<double>(chosen_.size());
  return static_cast<double>(steps_) / (static_cast<double>(start_) + later);
}

}  // namespace starling
