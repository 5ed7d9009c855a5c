// Notices that SGD's learning rate is too high for local steps, although it may suit all-reduce.
//
// An interval is a sign of that if its pseudo-gradient is about as long as the weights, both at
// this worker and at another. Such steps soon lengthen the weights, unless they oscillate or keep
// growing. A broken worker is alone with its long steps.
#ifndef OPTIM_ALGORITHMS_DILOCO_STABILITY_WATCH_H_
#define OPTIM_ALGORITHMS_DILOCO_STABILITY_WATCH_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "core/state.h"

namespace starling {

// A rate that must be lower still does not suit all-reduce either.
inline constexpr int64_t kMostRateHalvings = 2;

std::string InstabilityWarning(int64_t step, int64_t rate_halvings);

// One worker's evidence of instability.
class StabilityWatch {
 public:
  // Each turn adds the norm of this worker's pseudo-gradient, with its learning rate times its
  // steps, and then the largest norm of the others, which is negative if there is none.
  void AddOwn(double norm, double step_length);
  void AddOthers(double norm);

  // A rejection cuts the growth short, so it counts in its place.
  void NoteRejection() { state_.was_rejected = 1; }

  // Whether this interval of `steps` is long beside the last known norm of the weights. That norm
  // costs a pass, so only then must it be given anew before EndInterval.
  bool HasLongSteps(int64_t steps) const;
  void SetNormOfWeights(double norm);

  // Returns whether the signs suffice, and then begins anew.
  bool EndInterval(int64_t steps);

  absl::Status VisitState(StateVisitor* visitor);

 private:
  struct State {
    // These four belong to the current interval.
    double own_squares = 0;
    double other_squares = 0;
    double step_length = 0;
    int64_t was_rejected = 0;

    // These two are norms per step length.
    double previous = 0;
    double reference = 0;  // It follows a rise only slowly.

    double norm_of_weights = 0;
    double signs = 0;
  };

  double NormPerStepLength() const;
  double LongNorm(int64_t steps) const;
  bool HasGrown() const;

  State state_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_STABILITY_WATCH_H_
