// The interface through which a loop learns which part of the model a mixing needs.
#ifndef OPTIM_FRAGMENT_SCHEDULE_H_
#define OPTIM_FRAGMENT_SCHEDULE_H_

#include <cstdint>

#include "core/layout.h"

namespace starling {

// An algorithm whose mixings take turns on fragments of the model.
class FragmentSchedule {
 public:
  virtual ~FragmentSchedule() = default;

  // The mixing of `round` and its outer step use x and the state only within the returned range,
  // unless they reject this worker.
  virtual Range RangeOfRound(int64_t round) const = 0;
};

}  // namespace starling

#endif  // OPTIM_FRAGMENT_SCHEDULE_H_
