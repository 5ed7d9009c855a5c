// The rounding of a rotated entry, for every vector unit and for the device.
#include <cmath>

#include "comm/compressors/rotated_block.h"

#ifndef HWY_TARGET_INCLUDE  // A linter reads this file by itself.
#define HWY_TARGET_INCLUDE "comm/compressors/rotated_rounding-inl.h"
#endif
#include "core/ops/rule-inl.h"

// The guard is a toggle, because this is included once per vector unit.
#if defined(COMM_COMPRESSORS_ROTATED_ROUNDING_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef COMM_COMPRESSORS_ROTATED_ROUNDING_INL_H_
#undef COMM_COMPRESSORS_ROTATED_ROUNDING_INL_H_
#else
#define COMM_COMPRESSORS_ROTATED_ROUNDING_INL_H_
#endif

STARLING_RULES_BEGIN

#ifdef STARLING_RULES_FOR_DEVICE
template <typename T>
STARLING_RULE T FloorWithin(T x, T least, T most) {
  return std::floor(std::fmin(std::fmax(x, least), most));
}
#else
template <typename V>
STARLING_RULE V FloorWithin(V x, V least, V most) {
  namespace hn = hwy::HWY_NAMESPACE;
  return V(hn::Floor(hn::Min(hn::Max(x.v, least.v), most.v)));
}
#endif

// Returns the integer below the level that is nearest to y, and adds its product with y to `sum`.
template <typename V>
STARLING_RULE V RoundBelowLevel(V y, int bits, V* sum) {
  const double half = hadamard::CodeOffset(bits);
  const V below = FloorWithin(y, V(-half), V(half - 1));
  *sum = *sum + y * below;
  return below;
}

STARLING_RULES_END

#endif  // COMM_COMPRESSORS_ROTATED_ROUNDING_INL_H_
