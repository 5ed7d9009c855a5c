// Weights each row of a worker's pseudo-gradient by the size of that worker's gradients in the row.
//
// An adaptive optimizer divides by that size, so a worker whose data hardly concern a row moves it
// as far as one whose data do. The weights undo this:
//
//   w_i = r_i / (the weighted mean of all r_j)      r_i: the root of the row's squares
//
// Workers send their row squares (optim/row_squares.h) in one logarithmic byte each. The weights
// that follow hold from the next exchange of those rows on.
#ifndef OPTIM_ALGORITHMS_DILOCO_ROW_WEIGHTS_H_
#define OPTIM_ALGORITHMS_DILOCO_ROW_WEIGHTS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/device/host_detour.h"
#include "core/layout.h"
#include "core/state.h"
#include "optim/worker.h"

namespace starling {

// One worker's weights, and the exchange that updates them. All begin at 1.
class RowWeights {
 public:
  // The buckets of `layout` are the pieces that are exchanged. It must outlive this object.
  // No weight falls below `least_weight`.
  RowWeights(const Layout* layout, float least_weight);

  // Multiplies `values`, the elements of `piece`, by the weights of their rows.
  absl::Status Apply(int piece, Buffer values);

  // Does so on the host for the elements `range` of one tensor. Any threads may call it at once.
  void ApplyTo(int tensor, const Range& range, Buffer values) const;

  // Begins to exchange the `squares` of the rows of `pieces`. One that is not a number is unknown,
  // and all are if there are none. All `members` call it together.
  absl::Status Begin(const Worker& worker, absl::Span<const int> members, int64_t round,
                     absl::Span<const int> pieces, absl::Span<const float> squares);

  // Waits for that exchange, if there is one. `weights` are the workers' by rank, or empty.
  // The row squares of the `rejected` ranks count as unknown.
  absl::Status End(absl::Span<const double> weights, absl::Span<const int> rejected);

  absl::Status VisitState(StateVisitor* visitor);

 private:
  absl::Span<float> WeightsOf(int piece);
  void MultiplyOnHost(int piece, Buffer values) const;

  const Layout& layout_;
  const float least_weight_;
  std::vector<int64_t> first_row_;  // by piece, and last the number of rows
  std::vector<int64_t> first_row_of_tensor_;
  std::vector<float> weights_;  // by row
  HostDetour detour_;

  // These belong to the exchange in flight.
  std::vector<int> pieces_;
  std::vector<int> members_;
  size_t own_index_ = 0;                     // among the members
  std::vector<std::vector<uint8_t>> codes_;  // by member
  std::unique_ptr<Work> work_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_ROW_WEIGHTS_H_
