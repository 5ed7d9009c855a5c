// The interface of an algorithm whose intervals need not be alike, over time or between workers.
#ifndef OPTIM_FLEXIBLE_INTERVALS_H_
#define OPTIM_FLEXIBLE_INTERVALS_H_

#include <cstdint>

namespace starling {

// An algorithm whose state does not depend on the interval, so that this may change during a run,
// and whose workers may idle in some of an interval's steps.
class FlexibleIntervals {
 public:
  virtual ~FlexibleIntervals() = default;

  // Says in how many steps since the last mixing this worker has trained, the current one included.
  // It counts only with StepInfo::tokens. Without this call, all workers have made equally many.
  virtual void SetTrainedSteps(int64_t steps) = 0;
};

}  // namespace starling

#endif  // OPTIM_FLEXIBLE_INTERVALS_H_
