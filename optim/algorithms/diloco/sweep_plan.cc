#include "optim/algorithms/diloco/sweep_plan.h"

#include <algorithm>

#include "core/ops/host_threads.h"

namespace starling {

SweepPlan::SweepPlan(const Layout& layout, const ChunkwiseCompressor& compressor, DType type)
    : type_(type),
      chunk_(compressor.chunk()),
      chunk_bytes_(compressor.ChunkBytes(chunk_, type)),
      pieces_(layout.buckets),
      stretches_(layout.buckets.size()) {
  size_t piece = 0;
  int64_t message_offset = 0;
  for (int number = 0; number < static_cast<int>(layout.tensors.size()); ++number) {
    const TensorInfo& tensor = layout.tensors[number];
    for (int64_t at = 0; at < tensor.count; at += kChunksPerStretch * chunk_) {
      while (tensor.offset >= pieces_[piece].offset + pieces_[piece].count) ++piece;
      const int64_t count = std::min(kChunksPerStretch * chunk_, tensor.count - at);
      stretches_[piece].push_back({number, {tensor.offset + at, count}, message_offset, {}});
      message_offset += count / chunk_ * chunk_bytes_;
      if (count % chunk_ != 0) message_offset += compressor.ChunkBytes(count % chunk_, type);
    }
  }
}

void SweepPlan::SweepStretch(Stretch* stretch,
                             absl::FunctionRef<void(const SweptChunk&)> use) const {
  alignas(64) unsigned char scratch[2][kLongestChunk * sizeof(double)];
  ProgressDots dots;
  const Range& range = stretch->elements;
  int64_t message_offset = stretch->message_offset;
  for (int64_t at = 0; at < range.count; at += chunk_) {
    const int64_t count = std::min(chunk_, range.count - at);
    const Range elements{range.offset + at, count};
    const Buffer first{scratch[0], count, type_};
    const Buffer second{scratch[1], count, type_};
    use({stretch->tensor, elements, message_offset, first, second, &dots});
    message_offset += chunk_bytes_;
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
