// A count sketch of a model (Charikar, Chen and Farach-Colton, ICALP 2002): every parameter is
// added with a random sign to one of kSketchSize counters. The sketch is linear, so the mean of the
// workers' sketches is the sketch of their average.
//
// For any vector v, ||sketch(v)||^2 is an unbiased estimate of ||v||^2 with a relative standard
// deviation of at most sqrt(2 / kSketchSize). That is 2.2 % of a distance.
#ifndef EXPERIMENTS_TRAINING_MEASURE_CONSENSUS_SKETCH_H_
#define EXPERIMENTS_TRAINING_MEASURE_CONSENSUS_SKETCH_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

inline constexpr int64_t kSketchSize = 1024;

// Returns the sketch of the tensors of `values` that `layout` counts. `values` are F32 or F64, on
// the host or on a GPU. The result depends on `seed`, and not on the buckets.
absl::StatusOr<std::vector<double>> Sketch(const Layout& layout, Buffer values, uint64_t seed);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_CONSENSUS_SKETCH_H_
