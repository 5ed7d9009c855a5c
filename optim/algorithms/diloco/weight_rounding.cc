#include "optim/algorithms/diloco/weight_rounding.h"

#include <algorithm>

#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/exact_average.h"

namespace starling {
namespace {

constexpr int64_t kElementsOnDevice = 1 << 23;  // that one pair of kernels rounds

}  // namespace

absl::Status WeightRounding::Start(const Layout& layout, absl::Span<const DType> types,
                                   Place place) {
  runs_.clear();
  for (size_t t = 0; t < layout.tensors.size() && !types.empty(); ++t) {
    const TensorInfo& tensor = layout.tensors[t];
    const DType type = types[tensor.number];
    if (type != DType::kBF16 && type != DType::kF16) continue;
    const int64_t end = t + 1 < layout.tensors.size() ? layout.tensors[t + 1].offset : layout.size;
    if (!runs_.empty() && runs_.back().end == tensor.offset && runs_.back().type == type) {
      runs_.back().end = end;
    } else {
      runs_.push_back({tensor.offset, end, type});
    }
  }
  if (runs_.empty()) return absl::OkStatus();
  const int64_t most = place == Place::kHost ? ExactAverage::kCachedElements : kElementsOnDevice;
  ASSIGN_OR_RETURN(scratch_, MakeArena(std::min(most, layout.size), DType::kBF16, place));
  return absl::OkStatus();
}

void WeightRounding::Round(const Range& range, Buffer values) const {
  for (const Run& run : runs_) {
    const int64_t end = std::min(run.end, range.offset + range.count);
    for (int64_t at = std::max(run.begin, range.offset); at < end; at += scratch_.count()) {
      const Buffer wide = values.Slice(at - range.offset, std::min(scratch_.count(), end - at));
      Buffer narrow = scratch_.buffer().Slice(0, wide.count);
      narrow.type = run.type;
      ops::Convert(wide, narrow);
      ops::Convert(narrow, wide);
    }
  }
}

}  // namespace starling
