// Notices outer steps that keep growing, long before they overflow.
#ifndef OPTIM_ALGORITHMS_DILOCO_GROWTH_WATCH_H_
#define OPTIM_ALGORITHMS_DILOCO_GROWTH_WATCH_H_

#include <algorithm>
#include <cmath>
#include <cstdint>

#include "absl/functional/function_ref.h"

namespace starling {

inline constexpr char kGrowthWarning[] =
    "the outer steps keep growing, so the run is about to diverge. Resume from an earlier "
    "checkpoint with half the learning rate, and leave outer_lr, outer_momentum and progress_scale "
    "in algorithm.config to the recipe";

// Compares the norm of a worker's pseudo-gradient with a reference that follows it slowly, so a
// warm-up does not count as growth. It changes no result, and has no state that needs saving.
class GrowthWatch {
 public:
  // Only some intervals are sampled, because a norm costs a pass, and on a GPU a wait.
  bool is_sampling() const { return !has_warned_ && intervals_ % kIntervalsPerSample == 0; }
  void Add(double squares) { squares_ += squares; }

  // Returns true once, at the end of the interval that shows the growth.
  bool EndInterval(int64_t steps, absl::FunctionRef<double()> norm_of_weights) {
    const double norm = std::sqrt(squares_);
    squares_ = 0;
    ++intervals_;
    if (norm == 0 || !std::isfinite(norm)) return false;
    const double per_step = norm / static_cast<double>(steps);
    if (reference_ == 0) reference_ = per_step;
    reference_ = std::clamp(per_step, reference_, kToleratedGrowth * reference_);
    const bool is_large =
        per_step > kAlarmingGrowth * reference_ && norm > AlarmingNorm(norm_of_weights());
    large_samples_ = is_large ? large_samples_ + 1 : 0;
    has_warned_ = large_samples_ == 2;  // One may be a spike.
    return has_warned_;
  }

 private:
  static constexpr int kIntervalsPerSample = 4;
  static constexpr double kToleratedGrowth = 1.1;  // from one sample to the next
  static constexpr double kAlarmingGrowth = 100;
  static constexpr double kAlarmingMultipleOfEarlierWeights = 10;

  // The steps of an optimizer that finds its own rate, or of a policy that finds a reward, grow a
  // thousandfold too. But only a divergence outgrows the weights with which it began.
  double AlarmingNorm(double norm_of_weights) {
    if (earlier_weights_ == 0) earlier_weights_ = std::max(norm_of_weights, 1.0);
    return kAlarmingMultipleOfEarlierWeights * earlier_weights_;
  }

  double earlier_weights_ = 0;  // their norm when the growth first showed
  int64_t intervals_ = 0;
  double squares_ = 0;
  double reference_ = 0;
  int large_samples_ = 0;
  bool has_warned_ = false;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_GROWTH_WATCH_H_
