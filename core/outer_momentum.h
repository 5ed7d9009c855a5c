// How much outer momentum overlapped_diloco takes, for the algorithm and its predictions.
//
// The gain is the factor 1 / (1 - mu), by which momentum lengthens steps that persist.
#ifndef CORE_OUTER_MOMENTUM_H_
#define CORE_OUTER_MOMENTUM_H_

#include <algorithm>
#include <cmath>

namespace starling {

// Returns the gain that the batches of an interval justify.
inline double UsefulMomentumGain(double workers, double interval, bool inner_is_sgd) {
  return std::clamp(std::sqrt(workers * interval) / (inner_is_sgd ? 2 : 4), 1.0, workers);
}

// Returns the largest gain that stays stable with means that are so late.
inline double StableMomentumGain(double interval, double steps_in_flight) {
  return std::max(1.0, interval / (4 * steps_in_flight));
}

}  // namespace starling

#endif  // CORE_OUTER_MOMENTUM_H_
