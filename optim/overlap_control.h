// The interface through which a plan and a loop adapt an algorithm that overlaps its exchanges.
#ifndef OPTIM_OVERLAP_CONTROL_H_
#define OPTIM_OVERLAP_CONTROL_H_

#include <cstdint>

namespace starling {

// An algorithm whose interval and delay may change during a run, and whose workers may idle.
class OverlapControl {
 public:
  virtual ~OverlapControl() = default;

  // Says whether the inner optimizer is SGD, whose steps are not normalized as Adam's are.
  virtual void SetInnerIsSgd(bool is_sgd) = 0;

  // Describes the next step, in place of the config's delay. `applies_mean` makes it wait for the
  // exchange in flight. `trained_steps` are those since the last mixing in which this worker does
  // not idle, this one included; they count only with StepInfo::tokens.
  virtual void SetNextStep(bool applies_mean, int64_t trained_steps) = 0;
};

}  // namespace starling

#endif  // OPTIM_OVERLAP_CONTROL_H_
