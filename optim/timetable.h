// When each fragment of a model is exchanged.
//
// The model is cut once. An interval has several turns, at about equal distances, and each turn
// begins the exchange of some consecutive fragments. So every fragment is sent once per interval,
// and one exchange is in flight at a time. The last turn ends the interval.
#ifndef OPTIM_TIMETABLE_H_
#define OPTIM_TIMETABLE_H_

#include <cstdint>

#include "core/turns.h"

namespace starling {

// The fragments from `first` up to `end`, which is not included.
struct Turn {
  int64_t first = 0;
  int64_t end = 0;

  bool empty() const { return first == end; }
  bool Contains(int64_t fragment) const { return first <= fragment && fragment < end; }
};

// The turns of an interval, which follow from these three numbers alone.
struct Timetable {
  int64_t fragments = 1;
  int64_t interval = 1;
  int64_t delay = 0;  // the steps from a turn until its mean is applied; 0: until the next turn

  int64_t turns() const { return CountTurns(fragments, interval, delay); }

  // Returns the most steps for which an exchange is in flight.
  int64_t steps_in_flight() const { return delay > 0 ? delay : (interval + turns() - 1) / turns(); }

  // Returns the turn at the end of `step`, which is empty in most steps.
  Turn TurnIn(int64_t step) const {
    const int64_t phase = step % interval;
    const int64_t turns_before = phase * turns() / interval;
    const int64_t turns_after = (phase + 1) * turns() / interval;
    return {turns_before * fragments / turns(), turns_after * fragments / turns()};
  }
};

}  // namespace starling

#endif  // OPTIM_TIMETABLE_H_
