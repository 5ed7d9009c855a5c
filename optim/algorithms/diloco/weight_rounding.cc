#include "optim/algorithms/diloco/weight_rounding.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

// So many elements are rounded at a time.
constexpr int64_t kElementsOnDevice = 1 << 23;
constexpr int64_t kElementsOnHost = 1 << 11;

}  // namespace

WeightRounding::WeightRounding(const Layout& layout, absl::Span<const DType> types) {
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
}

absl::Status WeightRounding::Prepare(Place place) {
  if (runs_.empty() || place != Place::kDevice) return absl::OkStatus();
  const int64_t count = std::min(kElementsOnDevice, runs_.back().end);
  ASSIGN_OR_RETURN(device_scratch_, MakeArena(count, DType::kBF16, place));
  return absl::OkStatus();
}

void WeightRounding::Round(const Range& range, Buffer values) const {
  if (values.place == Place::kVirtual) return;
  alignas(64) uint16_t on_host[kElementsOnHost];
  const Buffer scratch = values.place == Place::kHost
                             ? Buffer{on_host, kElementsOnHost, DType::kBF16}
                             : device_scratch_.buffer();
  const auto lies_before = [&](const Run& run) { return run.end <= range.offset; };
  const int64_t end_of_range = range.offset + range.count;
  auto run = absl::c_partition_point(runs_, lies_before);
  for (; run != runs_.end() && run->begin < end_of_range; ++run) {
    const int64_t end = std::min(run->end, end_of_range);
    for (int64_t at = std::max(run->begin, range.offset); at < end; at += scratch.count) {
      const Buffer wide = values.Slice(at - range.offset, std::min(scratch.count, end - at));
      Buffer narrow = scratch.Slice(0, wide.count);
      narrow.type = run->type;
      ops::Convert(wide, narrow);
      ops::Convert(narrow, wide);
    }
  }
}

}  // namespace starling
