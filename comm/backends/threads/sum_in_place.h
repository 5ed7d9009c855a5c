// The arithmetic of an all-reduce over buffers that one thread can reach.
#ifndef COMM_BACKENDS_THREADS_SUM_IN_PLACE_H_
#define COMM_BACKENDS_THREADS_SUM_IN_PLACE_H_

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// Returns the length of the rows of MembersByMachine (comm/two_level_all_reduce.h), without
// building them.
int MembersPerMachine(absl::Span<const int> group, int workers_per_node);

// Replaces the elements `range` of all `values` by their sum, with the bits of TwoLevelAllReduce.
void SumInPlace(absl::Span<const Buffer> values, int per_machine, const Range& range);

}  // namespace starling

#endif  // COMM_BACKENDS_THREADS_SUM_IN_PLACE_H_
