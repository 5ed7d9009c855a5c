#include "optim/algorithms/diloco/streamed_pieces.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "optim/algorithms/diloco/fragments.h"

namespace starling {
namespace {

constexpr int64_t kSmallestPiece = 1 << 18;  // elements, unless a fragment or a bucket ends

// Each message has scales beside its values, so a tiny model leaves some fragments empty.
constexpr int64_t kSmallestCompressedFragment = 1 << 10;
// Each piece of a matrix sends a byte per column: half a bit per entry with this many rows.
constexpr int64_t kLeastRowsOfTile = 16;

Fragments FragmentsOf(const Worker& worker, int count) {
  Layout layout = *worker.layout;
  if (count == 1) {
    Fragment whole;
    whole.buckets.resize(layout.buckets.size());
    std::iota(whole.buckets.begin(), whole.buckets.end(), 0);
    return {std::move(layout), {std::move(whole)}};
  }
  if (!worker.sum_over_shards) {  // A stage then counts as a whole model.
    for (TensorInfo& tensor : layout.tensors) tensor.stages.clear();
  }
  const int64_t size = std::max(layout.size, layout.whole_size);  // equal in all pipeline stages
  const bool compresses = worker.mixing.compressor != nullptr;
  const int64_t most = compresses ? size / kSmallestCompressedFragment : count;
  const auto filled = static_cast<int>(std::clamp<int64_t>(most, 1, count));
  const bool has_tiles =
      compresses && worker.mixing.compressor->residual() == Compressor::Residual::kNone;
  Fragments cut =
      CutIntoFragments(layout, filled, /*split_tensors=*/true, has_tiles ? kLeastRowsOfTile : 1);
  std::vector<Fragment> spread(count);
  for (int i = 0; i < filled; ++i) spread[(i + 1) * count / filled - 1] = std::move(cut.parts[i]);
  cut.parts = std::move(spread);
  return cut;
}

}  // namespace

StreamedPieces::StreamedPieces(const Worker& worker, int fragments) {
  Fragments cut = FragmentsOf(worker, fragments);
  if (worker.mixing.compressor != nullptr) {
    const int64_t most = std::max(kSmallestPiece, cut.layout.size / 16);
    CutBucketsIntoPieces(most, /*whole_tensors=*/true, &cut);
  }
  layout_ = std::move(cut.layout);
  for (const Range& piece : layout_.buckets) largest_ = std::max(largest_, piece.count);
  for (const Fragment& fragment : cut.parts) {
    first_index_.push_back(in_order_.size());
    in_order_.insert(in_order_.end(), fragment.buckets.begin(), fragment.buckets.end());
  }
  first_index_.push_back(in_order_.size());
}

absl::Span<const int> StreamedPieces::Of(const Turn& turn) const {
  const size_t first = first_index_[turn.first];
  return absl::MakeConstSpan(in_order_).subspan(first, first_index_[turn.end] - first);
}

Range StreamedPieces::Hull(absl::Span<const Turn> turns) const {
  int64_t begin = layout_.size;
  int64_t end = 0;
  for (const Turn& turn : turns) {
    for (const int piece : Of(turn)) {
      begin = std::min(begin, range(piece).offset);
      end = std::max(end, range(piece).offset + range(piece).count);
    }
  }
  return begin < end ? Range{begin, end - begin} : Range();
}

}  // namespace starling
