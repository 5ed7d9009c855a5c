// Draws many normal values at once, for the starting weights of large models.
#ifndef CORE_RANDOM_NORMAL_VALUES_H_
#define CORE_RANDOM_NORMAL_VALUES_H_

#include <cstdint>

#include "absl/types/span.h"

namespace starling {

// Fills `values` with mean + deviation * Random(stream).Normal(), call after call, rounded to
// float. The bits are exactly those, but nearly all are computed on the processor's vector unit.
void FillNormalValues(uint64_t stream, double mean, double deviation, absl::Span<float> values);

}  // namespace starling

#endif  // CORE_RANDOM_NORMAL_VALUES_H_
