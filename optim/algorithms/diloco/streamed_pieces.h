// How overlapped_diloco cuts a model: into fragments, which take turns, and each fragment into
// pieces, which are messages. The cut depends on neither the interval nor the delay.
#ifndef OPTIM_ALGORITHMS_DILOCO_STREAMED_PIECES_H_
#define OPTIM_ALGORITHMS_DILOCO_STREAMED_PIECES_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "core/layout.h"
#include "optim/timetable.h"
#include "optim/worker.h"

namespace starling {

// The pieces of one worker's model.
class StreamedPieces {
 public:
  StreamedPieces() = default;
  StreamedPieces(const Worker& worker, int fragments);

  // Its buckets are the pieces, and the parts of a tensor that was cut are tensors of their own.
  const Layout& layout() const { return layout_; }
  const Range& range(int piece) const { return layout_.buckets[piece]; }
  int64_t largest() const { return largest_; }

  absl::Span<const int> Of(const Turn& turn) const;

  // Returns the least range that holds the pieces of all `turns`.
  Range Hull(absl::Span<const Turn> turns) const;

 private:
  Layout layout_;
  int64_t largest_ = 0;
  std::vector<int> in_order_;        // of their fragments
  std::vector<size_t> first_index_;  // in in_order_ by fragment, and last its size
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_STREAMED_PIECES_H_
