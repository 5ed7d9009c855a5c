// How often a streamed model is exchanged in an interval, for the algorithm and its predictions.
#ifndef CORE_TURNS_H_
#define CORE_TURNS_H_

#include <algorithm>
#include <cstdint>

namespace starling {

// Returns the most turns that leave each exchange its `delay` steps, or one step if that is 0.
inline int64_t CountTurns(int64_t fragments, int64_t interval, int64_t delay) {
  return std::clamp<int64_t>(interval / std::max<int64_t>(delay, 1), 1, fragments);
}

}  // namespace starling

#endif  // CORE_TURNS_H_
