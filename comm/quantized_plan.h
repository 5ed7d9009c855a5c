// Who sends which blocks of a bucket to whom in a QuantizedAllReduce, as one worker sees it.
//
// The workers of a node divide the blocks into shares. The borders of all nodes' shares cut the
// bucket into segments, each of which one worker of every node carries. With more than two nodes,
// those carriers divide the segment again, and each owns the sum of its piece.
#ifndef COMM_QUANTIZED_PLAN_H_
#define COMM_QUANTIZED_PLAN_H_

#include <cstdint>
#include <vector>

#include "comm/block_layout.h"
#include "core/layout.h"

namespace starling {

// The ranks of each node's workers, in the order of all additions.
using NodeRanks = std::vector<std::vector<int>>;

// All ranges count bytes of encoded blocks, which lie in one array of `slots` bytes.
struct QuantizedPlan {
  struct Transfer {
    int peer = 0;
    Range bytes;
  };
  struct Exchange {
    std::vector<Transfer> sends;
    std::vector<Transfer> receives;
  };
  struct Sum {
    Range bytes;                    // of the bucket's message
    std::vector<int64_t> messages;  // their first slots, by node
  };

  int64_t slots = 0;
  std::vector<Transfer> shares;  // of the bucket's message, for each worker of this node
  Range share;                   // this worker's
  int64_t slot_of_share = 0;

  // These move slots. Two nodes swap whole shares in the first, and need no all-gather. The mean of
  // an owned piece is encoded into the slots of its own numbers.
  Exchange reduce_scatter;
  std::vector<Sum> owned;
  Exchange all_gather;
  Exchange inside_node;

  Sum result;  // of one message after an all-gather
};

// There are at least two nodes, and one of them has `rank`.
QuantizedPlan PlanQuantized(const NodeRanks& nodes, int rank, const BlockLayout& layout);

}  // namespace starling

#endif  // COMM_QUANTIZED_PLAN_H_
