#include "optim/algorithms/diloco/sweep_plan.h"

#include <algorithm>

#include "core/ops/host_threads.h"

namespace starling {

SweepPlan::SweepPlan(const Layout& layout, DType type)
    : type_(type), pieces_(layout.buckets), stretches_(layout.buckets.size()) {
  size_t piece = 0;
  for (int number = 0; number < static_cast<int>(layout.tensors.size()); ++number) {
    const TensorInfo& tensor = layout.tensors[number];
    for (int64_t at = 0; at < tensor.count; at += kChunksPerStretch * kChunk) {
      while (tensor.offset >= pieces_[piece].offset + pieces_[piece].count) ++piece;
      const int64_t count = std::min(kChunksPerStretch * kChunk, tensor.count - at);
      stretches_[piece].push_back({number, {tensor.offset + at, count}, {}});
    }
  }
}

void SweepPlan::SweepStretch(Stretch* stretch,
                             absl::FunctionRef<void(const SweptChunk&)> use) const {
  alignas(64) unsigned char scratch[kChunk * sizeof(double)];
  ProgressDots dots;
  const Range& range = stretch->elements;
  for (int64_t at = 0; at < range.count; at += kChunk) {
    const int64_t count = std::min(kChunk, range.count - at);
    use({stretch->tensor, {range.offset + at, count}, {scratch, count, type_}, &dots});
  }
  stretch->dots = dots;
}

ProgressDots SweepPlan::Sweep(int piece, absl::FunctionRef<void(const SweptChunk&)> use) {
  std::vector<Stretch>& stretches = stretches_[piece];
  ops::SweepInParallel(static_cast<int64_t>(stretches.size()), pieces_[piece].count,
                       [&](int64_t index) { SweepStretch(&stretches[index], use); });
  ProgressDots total;
  for (const Stretch& stretch : stretches) total.Add(stretch.dots);
  return total;
}

}  // namespace starling
