#include "comm/block_layout.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "core/ops/host_threads.h"

namespace starling {

FlatMatrix AsMatrix(int64_t offset, absl::Span<const int64_t> shape) {
  constexpr int64_t kShortAxis = 16;
  int64_t count = 1;
  int64_t first = 1;  // of the axes that are longer than 1
  int64_t last = 1;
  for (const int64_t extent : shape) {
    if (extent == 0) return {offset, 0, 0};
    if (extent == 1) continue;
    if (count == 1) first = extent;
    last = extent;
    count *= extent;
  }
  const bool has_rows_of_first_axis = last <= kShortAxis && count > last;
  const int64_t rows = has_rows_of_first_axis ? first : count / last;
  return {offset, rows, count / rows};
}

FlatMatrix AsMatrix(int64_t offset, const TensorInfo& tensor) {
  const FlatMatrix matrix = AsMatrix(offset, tensor.shape);
  return matrix.count() == tensor.count ? matrix : FlatMatrix{offset, 1, tensor.count};
}

BlockRun WholeTensor(const BlockwiseCompressor& compressor, const FlatMatrix& tensor, DType type) {
  const int64_t blocks = compressor.CountBlocks(tensor);
  const int64_t bytes = compressor.BytesBefore(tensor, blocks, type);
  return {tensor, {0, blocks}, {tensor.offset, tensor.count()}, {0, bytes}};
}

// Each part of the sweep takes about the same number of the message's bytes.
void SweepRuns(absl::Span<const BlockRun> runs, int bits,
               absl::FunctionRef<void(const BlockRun& run, const Range& blocks)> use) {
  if (runs.empty()) return;
  const int64_t bytes_per_part = int64_t{bits} << 15;
  const int64_t bytes = runs.back().bytes.offset + runs.back().bytes.count;
  const int64_t parts = (bytes + bytes_per_part - 1) / bytes_per_part;
  ops::SweepInParallel(parts, 8 * bytes / bits, [&](int64_t part) {
    const int64_t begin = part * bytes_per_part;
    const int64_t end = begin + bytes_per_part;
    const BlockRun* run = absl::c_partition_point(
        runs, [&](const BlockRun& one) { return one.bytes.offset + one.bytes.count <= begin; });
    for (; run != runs.end() && run->bytes.offset < end; ++run) {
      const auto block_at = [&](int64_t byte) {
        const int64_t within = std::clamp<int64_t>(byte - run->bytes.offset, 0, run->bytes.count);
        const double share = static_cast<double>(within) / static_cast<double>(run->bytes.count);
        return static_cast<int64_t>(share * static_cast<double>(run->blocks.count));
      };
      const int64_t count = block_at(end) - block_at(begin);
      if (count > 0) use(*run, {run->blocks.offset + block_at(begin), count});
    }
  });
}

BlockLayout::BlockLayout(const BlockwiseCompressor* compressor,
                         absl::Span<const FlatMatrix> tensors, DType type)
    : compressor_(compressor), type_(type) {
  for (const FlatMatrix& tensor : tensors) {
    if (tensor.count() == 0) continue;
    BlockRun& whole = tensors_.emplace_back(WholeTensor(*compressor, tensor, type));
    whole.bytes.offset = bytes_;
    bytes_ += whole.bytes.count;
  }
}

std::vector<BlockRun>::const_iterator BlockLayout::TensorAt(int64_t byte) const {
  return absl::c_partition_point(tensors_, [byte](const BlockRun& tensor) {
    return tensor.bytes.offset + tensor.bytes.count <= byte;
  });
}

// Returns how many of the tensor's blocks end up to that byte of the whole message.
int64_t BlockLayout::BlockAt(const BlockRun& tensor, int64_t byte) const {
  int64_t low = 0;
  for (int64_t high = tensor.blocks.count; low < high;) {
    const int64_t middle = (low + high + 1) / 2;
    if (tensor.bytes.offset + compressor_->BytesBefore(tensor.tensor, middle, type_) <= byte) {
      low = middle;
    } else {
      high = middle - 1;
    }
  }
  return low;
}

int64_t BlockLayout::BorderUpTo(int64_t byte) const {
  const auto whole = TensorAt(byte);
  if (whole == tensors_.end()) return bytes_;
  return whole->bytes.offset +
         compressor_->BytesBefore(whole->tensor, BlockAt(*whole, byte), type_);
}

std::vector<BlockRun> BlockLayout::RunsIn(const Range& bytes) const {
  std::vector<BlockRun> runs;
  const int64_t end = bytes.offset + bytes.count;
  auto whole = TensorAt(bytes.offset);
  for (int64_t begin = bytes.offset; begin < end; ++whole) {
    const int64_t stop = std::min(end, whole->bytes.offset + whole->bytes.count);
    const int64_t first = BlockAt(*whole, begin);
    const Range blocks = {first, BlockAt(*whole, stop) - first};
    const Range elements = compressor_->ElementsOf(whole->tensor, blocks);
    runs.push_back({whole->tensor, blocks, elements, {begin - bytes.offset, stop - begin}});
    begin = stop;
  }
  return runs;
}

}  // namespace starling
