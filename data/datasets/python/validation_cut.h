// Chooses the training examples that become the validation split.
#ifndef DATA_DATASETS_PYTHON_VALIDATION_CUT_H_
#define DATA_DATASETS_PYTHON_VALIDATION_CUT_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"

namespace starling {

// The numbers of the examples in each split, ascending.
struct ValidationCut {
  std::vector<int64_t> train, validation;
};

// Takes `share` of `size` examples at a fixed stride.
ValidationCut CutAtStride(int64_t size, double share);

// Takes them at random, the same ones in every run, and in proportion from each group and class.
// Every group and class keeps a training example. `labels` and `groups` may be empty.
ValidationCut CutAtRandom(int64_t size, double share, absl::Span<const int32_t> labels,
                          absl::Span<const int64_t> groups);

// Takes the end of each group, for sliding windows. The `gap` examples in front of it overlap both
// splits and belong to neither. A group that is too short for that is not cut.
ValidationCut CutAtEnd(int64_t size, double share, int64_t gap, absl::Span<const int64_t> groups);

}  // namespace starling

#endif  // DATA_DATASETS_PYTHON_VALIDATION_CUT_H_
