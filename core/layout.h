// How a model's parameters lie in memory. All tensors share one long vector, the arena, which is
// cut into buckets: the parts that workers exchange one by one.
//
// Tensors follow each other in the order in which the backward pass completes their gradients. Each
// is padded with zeros to a multiple of 32 elements. A bucket is a range of whole tensors, so no
// parameter moves when the size of buckets changes, and saved state fits every bucket size.
#ifndef CORE_LAYOUT_H_
#define CORE_LAYOUT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"

namespace starling {

inline constexpr int64_t kTensorPadding = 32;  // elements

struct Range {
  int64_t offset = 0;
  int64_t count = 0;
};

struct TensorInfo {
  std::string name;            // as in PyTorch: "fc1.weight"
  std::vector<int64_t> shape;  // row-major
  int64_t offset = 0;          // elements from the start of the arena
  int64_t count = 0;           // elements without padding
  bool decay = true;           // false for biases and norms: weight decay spares them

  // By axis, the name of the hidden units that it runs over, or "" if it runs over something else.
  // It is empty if no axis runs over hidden units. Tensors with equal names share these units: the
  // rows of one layer's matrix and the columns of the next one's.
  std::vector<std::string> units;

  // Whether files of other programs may have this matrix transposed.
  bool transposed_elsewhere = false;

  // If several stages of a pipeline have this tensor, such as an embedding that is the output
  // matrix too: which ones, sorted. Its gradient is the sum of theirs.
  std::vector<int> stages;

  // Tells the tensor from all others of the whole model, in every stage that has it.
  int number = 0;

  // Whether it is a weight of an output layer. Absent if the model does not say.
  std::optional<bool> is_output = {};
};

struct Layout {
  int64_t size = 0;                 // elements, padding included
  std::vector<TensorInfo> tensors;  // in backward order
  std::vector<Range> buckets;       // in backward order; they cover [0, size)

  // If the model is one of several stages: how many numbers per example it takes from the stage
  // before it, and how many it hands on. 0 for the first and the last one.
  int64_t inputs = 0, outputs = 0;

  // If the model is one of several stages: which one, and the elements of all stages together.
  int stage = 0;
  int64_t whole_size = 0;

  // Whether this stage stands for the tensor where each tensor of the whole model counts once.
  bool Counts(const TensorInfo& tensor) const {
    return tensor.stages.empty() || tensor.stages[0] == stage;
  }

  int64_t parameters() const;  // elements without padding

  // Returns a digest of the first `count` tensors: their names and sizes, and where they lie in the
  // arena and in the buckets. Workers can exchange parameters if their digests are equal.
  uint64_t Digest(size_t count) const;
  uint64_t Digest() const { return Digest(tensors.size()); }
};

// Returns the layout of `tensors`, which come in backward order with name, shape, decay and units
// set. This function assigns their offsets. A bucket ends as soon as it holds
// `bucket_bytes` (> 0), at `element_bytes` per element. A tensor never spans two buckets.
Layout MakeLayout(std::vector<TensorInfo> tensors, int64_t bucket_bytes, int64_t element_bytes);

// Returns whether weight decay applies to tensors of this shape unless the model says otherwise. It
// does if they have two or more axes, which biases and norms have not.
bool DecaysByDefault(absl::Span<const int64_t> shape);

}  // namespace starling

#endif  // CORE_LAYOUT_H_
