// A model's outputs and their targets, for metrics that are no sums over examples.
#ifndef MODELS_PREDICTIONS_H_
#define MODELS_PREDICTIONS_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/buffer.h"

namespace starling {

// Batches that are joined along their first axis.
struct PredictedArray {
  // Logits over a vocabulary would fill the memory.
  static constexpr int64_t kMostNumbers = int64_t{1} << 26;

  DType type = DType::kF32;    // as which a metric gets the values: F32, F64 or I64
  std::vector<int64_t> shape;  // empty until there are rows
  std::vector<double> values;

  int64_t rows() const { return shape.empty() ? 0 : shape[0]; }
  int64_t count() const;  // of the elements that `shape` stands for

  // Adds the rows of a batch to `shape`; the caller appends their values. INVALID_ARGUMENT if their
  // shape is not that of the rows so far, or if the array would have more than kMostNumbers.
  absl::Status Extend(DType batch_type, absl::Span<const int64_t> batch_shape);
};

struct Predictions {
  PredictedArray outputs, targets;

  bool empty() const { return outputs.rows() == 0; }
};

}  // namespace starling

#endif  // MODELS_PREDICTIONS_H_
