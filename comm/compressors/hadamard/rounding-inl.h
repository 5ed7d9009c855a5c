// The rounding of a rotated entry, for every vector unit and for the device. The including file
// defines Clamp and Floor for its type V.
#include "comm/compressors/hadamard/block.h"

#ifndef HWY_TARGET_INCLUDE  // A linter reads this file by itself.
#define HWY_TARGET_INCLUDE "comm/compressors/hadamard/rounding-inl.h"
#endif
#include "core/ops/rule-inl.h"

// The guard is a toggle, because this is included once per vector unit.
#if defined(COMM_COMPRESSORS_HADAMARD_ROUNDING_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef COMM_COMPRESSORS_HADAMARD_ROUNDING_INL_H_
#undef COMM_COMPRESSORS_HADAMARD_ROUNDING_INL_H_
#else
#define COMM_COMPRESSORS_HADAMARD_ROUNDING_INL_H_
#endif

STARLING_RULES_BEGIN

// Returns the integer below the level that is nearest to y, and adds its product with y to `sum`.
template <typename V>
STARLING_RULE V RoundBelowLevel(V y, int bits, V* sum) {
  const double half = hadamard::CodeOffset(bits);
  const V below = Floor(Clamp(y, V(-half), V(half - 1)));
  *sum = *sum + y * below;
  return below;
}

STARLING_RULES_END

#endif  // COMM_COMPRESSORS_HADAMARD_ROUNDING_INL_H_
