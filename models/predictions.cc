#include "models/predictions.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "models/classification.h"

namespace starling {

int64_t PredictedArray::count() const {
  int64_t elements = shape.empty() ? 0 : 1;
  for (const int64_t extent : shape) elements *= extent;
  return elements;
}

absl::Status PredictedArray::Extend(DType batch_type, absl::Span<const int64_t> batch_shape) {
  if (batch_shape.empty() || batch_shape[0] == 0) return absl::OkStatus();
  if (shape.empty()) {
    type = batch_type;
    shape.assign(batch_shape.begin(), batch_shape.end());
  } else if (std::equal(shape.begin() + 1, shape.end(), batch_shape.begin() + 1,
                        batch_shape.end())) {
    shape[0] += batch_shape[0];
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        "a metric gets the outputs and the targets of a split as one tensor each, but the shapes ",
        ShapeText(shape), " and ", ShapeText(batch_shape), " of its batches cannot be joined"));
  }
  if (count() <= kMostNumbers) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("a metric gets the outputs of a whole split, which may have at most ",
                   kMostNumbers, " numbers; they have reached the shape ", ShapeText(shape)));
}

}  // namespace starling
