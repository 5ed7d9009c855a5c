#include "optim/algorithms/diloco/fragments.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"

namespace starling {
namespace {

// Returns the range around `offset` that is divided among the fragments: a tensor that stages
// share, or all others, which lie before these.
Range SpanAt(const Layout& whole, int64_t offset) {
  int64_t end = whole.size;
  for (auto last = whole.tensors.rbegin(); last != whole.tensors.rend(); ++last) {
    if (last->stages.empty()) break;
    if (offset >= last->offset) return {last->offset, end - last->offset};
    end = last->offset;
  }
  return {0, end};
}

int64_t PartAt(const Range& span, int64_t offset, int count) {
  return offset >= span.offset + span.count ? count - 1
                                            : (offset - span.offset) * count / span.count;
}

// Splits tensors so that all rows of a piece begin in the same of `count` equal parts. A piece
// takes further rows until it has `least_rows`, and takes the rest if that would have fewer.
Layout SplitTensors(const Layout& whole, int count, int64_t least_rows) {
  Layout layout = whole;
  layout.tensors.clear();
  for (const TensorInfo& tensor : whole.tensors) {
    if (tensor.shape.empty() || tensor.count == 0) {
      layout.tensors.push_back(tensor);
      continue;
    }
    const int64_t rows = tensor.shape[0], columns = tensor.count / rows;
    const Range span = SpanAt(whole, tensor.offset);
    for (int64_t row = 0; row < rows;) {
      TensorInfo piece = tensor;
      piece.offset += row * columns;
      const int64_t part = PartAt(span, piece.offset, count);
      const int64_t part_end = span.offset + ((part + 1) * span.count + count - 1) / count;
      const int64_t taken = std::max(least_rows, (part_end - piece.offset + columns - 1) / columns);
      piece.shape[0] = rows - row - taken < least_rows ? rows - row : taken;
      piece.count = piece.shape[0] * columns;
      row += piece.shape[0];
      layout.tensors.push_back(std::move(piece));
    }
  }
  return layout;
}

Fragments CutBetweenTensors(const Layout& whole, const Layout& layout, int count) {
  Fragments cut{layout, std::vector<Fragment>(count)};
  std::vector<Range>& buckets = cut.layout.buckets;
  buckets.clear();
  size_t next = 0;  // the first bucket of `layout` that has not begun
  Fragment* last = nullptr;
  for (size_t i = 0; i < layout.tensors.size(); ++i) {
    const int64_t begin = layout.tensors[i].offset;
    const int64_t end = i + 1 < layout.tensors.size() ? layout.tensors[i + 1].offset : layout.size;
    Fragment* const fragment = &cut.parts[PartAt(SpanAt(whole, begin), begin, count)];
    const bool begins = next < layout.buckets.size() && begin == layout.buckets[next].offset;
    if (begins) ++next;
    if (begins || fragment != last) {
      fragment->buckets.push_back(static_cast<int>(buckets.size()));
      buckets.push_back({begin, 0});
    }
    if (layout.Counts(layout.tensors[i])) fragment->tensors.push_back({begin, end - begin});
    buckets.back().count = end - buckets.back().offset;
    last = fragment;
  }
  return cut;
}

}  // namespace

Fragments CutIntoFragments(const Layout& layout, int count, bool split_tensors,
                           int64_t least_rows) {
  return CutBetweenTensors(layout, split_tensors ? SplitTensors(layout, count, least_rows) : layout,
                           count);
}

int64_t CutBucketsIntoPieces(int64_t most, bool whole_tensors, Fragments* fragments) {
  Layout& layout = fragments->layout;
  std::set<int64_t> borders = {layout.size};
  for (const TensorInfo& tensor : layout.tensors) borders.insert(tensor.offset);
  std::vector<int> first_piece;  // by bucket
  int64_t largest = 0;
  for (const Range& bucket : std::exchange(layout.buckets, {})) {
    first_piece.push_back(static_cast<int>(layout.buckets.size()));
    for (int64_t at = bucket.offset, end; at < bucket.offset + bucket.count; at = end) {
      end = std::min(at + most, bucket.offset + bucket.count);
      if (whole_tensors) end = std::max(*--borders.upper_bound(end), *borders.upper_bound(at));
      layout.buckets.push_back({at, end - at});
      largest = std::max(largest, end - at);
    }
  }
  first_piece.push_back(static_cast<int>(layout.buckets.size()));
  for (Fragment& fragment : fragments->parts) {
    for (const int b : std::exchange(fragment.buckets, {})) {
      for (int i = first_piece[b]; i < first_piece[b + 1]; ++i) fragment.buckets.push_back(i);
    }
  }
  return largest;
}

std::string WarnOfUnevenFragments(const Layout& layout, int count, bool split_tensors) {
  constexpr double kUneven = 1.5;  // times an even share
  if (count == 1 || layout.size == 0) return "";
  int64_t largest = 0;
  int empty = 0;
  for (const Fragment& fragment : CutIntoFragments(layout, count, split_tensors).parts) {
    int64_t size = 0;
    for (const Range& tensor : fragment.tensors) size += tensor.count;
    largest = std::max(largest, size);
    if (size == 0) ++empty;
  }
  const double share = static_cast<double>(largest) / static_cast<double>(layout.size);
  if (empty == 0 && share * count <= kUneven) return "";
  return absl::StrFormat(
      "the %d fragments are uneven: the largest has %.0f %% of the model, and %d %s empty; %s",
      count, 100 * share, empty, empty == 1 ? "is" : "are",
      split_tensors ? "use fewer" : "algorithm.config.split_tensors: true evens them out");
}

}  // namespace starling
