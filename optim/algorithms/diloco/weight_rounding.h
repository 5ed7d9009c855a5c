// Rounds weights as a model with 16-bit tensors will, when it takes them over from the engine.
#ifndef OPTIM_ALGORITHMS_DILOCO_WEIGHT_ROUNDING_H_
#define OPTIM_ALGORITHMS_DILOCO_WEIGHT_ROUNDING_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// Knows which elements of a layout are stored in 16 bits.
class WeightRounding {
 public:
  WeightRounding() = default;

  // `types` are by TensorInfo::number, or empty if no tensor has 16 bits.
  WeightRounding(const Layout& layout, absl::Span<const DType> types);

  // Says once where the values lie.
  absl::Status Prepare(Place place);

  bool rounds_any() const { return !runs_.empty(); }

  // Rounds `values`, which are the elements `range`. On the host, any threads may call it at once.
  void Round(const Range& range, Buffer values) const;

 private:
  // Adjacent tensors of one type, with their padding.
  struct Run {
    int64_t begin;
    int64_t end;
    DType type;
  };

  std::vector<Run> runs_;
  Arena device_scratch_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_WEIGHT_ROUNDING_H_
