// An all-reduce of compressed buckets, in which a node sends at most two messages of the whole
// bucket, however many nodes there are. It keeps nothing from one round to the next.
//
//   1. Inside a node, each worker receives a share of the bucket, and averages it exactly.
//   2. It encodes that share. Two nodes swap their messages. With more, the owner of each piece
//      adds up all nodes' messages, encodes the sum with new signs, and sends it back.
//   3. A node's workers give each other what they have received, and each decodes all of it.
//
// All workers get the same bits, which depend on the nodes but not on where buckets end. They post
// their exchanges in one order, and need no thread for that: each new bucket moves the earlier ones
// on by a phase, and so waits for what was sent one bucket before.
#ifndef COMM_QUANTIZED_ALL_REDUCE_H_
#define COMM_QUANTIZED_ALL_REDUCE_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/blockwise_compressor.h"
#include "comm/communicator.h"
#include "comm/compressor.h"
#include "comm/quantized_plan.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// Returns `compressor` if a QuantizedAllReduce can use it with this mixing.memory. Otherwise it
// returns null, as it does for no compressor.
const BlockwiseCompressor* QuantizerOf(const Compressor* compressor, double memory);

// Takes the sorted ranks, and the node of every rank. If all are on one node, the result has a node
// for each, because nothing would be compressed otherwise.
NodeRanks GroupByNode(absl::Span<const int> ranks, absl::Span<const int> node_of_rank);

class QuantizedAllReduce {
 public:
  // The pointers are not owned.
  struct Options {
    const BlockwiseCompressor* compressor = nullptr;
    const BlockCodec* kernels = nullptr;  // for buckets on a device
    uint64_t seed = 0;
    uint16_t stream = 1;  // of its MessageKeys
    absl::Duration deadline = absl::InfiniteDuration();

    // Whether a wait holds up only a side stream. Buckets then go through all their phases before
    // Finish, and the link carries one bucket while the kernels of another run.
    bool waits_beside = false;
  };

  // All workers give the same. A step has several passes if it all-reduces more than once.
  struct Round {
    int64_t step = 0;
    int pass = 0;
    double weight = 1;  // of each worker's values in the sum
  };

  QuantizedAllReduce(Communicator* comm, NodeRanks nodes, const Options& options);
  ~QuantizedAllReduce();

  // Starts to replace the `tensors` of `values` by their weighted sum. The `index` of a bucket
  // counts from 0 in each round. A bucket is planned anew if its tensors have changed.
  absl::Status Begin(const Round& round, int index, absl::Span<const FlatMatrix> tensors,
                     Buffer values);

  // Waits until all buckets that have begun have their sums.
  absl::Status Finish();

  // Writes a bucket's sum of the finished round once more, into a buffer like its values.
  absl::Status RepeatSum(int index, Buffer out);

 private:
  enum Phase { kNodeMean, kReduceScatter, kAllGather, kInsideNode, kDecoded, kPhases = kDecoded };
  struct Bucket;

  absl::Status Plan(int index, absl::Span<const FlatMatrix> tensors, Buffer values);
  absl::Status Post(Bucket* bucket, Phase phase);
  absl::Status PostSlots(Bucket* bucket, Phase phase, const QuantizedPlan::Exchange& exchange);

  Buffer ShareFrom(const Bucket& bucket, size_t member) const;
  absl::Status BeginNodeMean(Bucket* bucket);
  void EndNodeMean(Bucket* bucket);
  absl::Status BeginReduceScatter(Bucket* bucket);
  absl::Status BeginAllGather(Bucket* bucket);
  bool HasFurtherEncoding(const Bucket& bucket) const;
  absl::Status Advance(Bucket* bucket);
  absl::Status MoveOn();

  absl::Status Decode(Bucket* bucket, const QuantizedPlan::Sum& sum,
                      absl::Span<const BlockRun> runs);
  const BlockCodec* CodecFor(const Bucket& bucket) const;
  uint64_t SignStream(Phase phase) const;

  Communicator* const comm_;
  const NodeRanks nodes_;
  const Options options_;
  const bool has_shared_nodes_;
  Round round_;
  Arena received_shares_[2];  // of the two buckets whose node means can be under way
  std::vector<std::unique_ptr<Bucket>> buckets_;
  std::vector<Bucket*> in_flight_;

  // These keep their memory between calls.
  std::vector<Send> sends_;
  std::vector<Receive> receives_;
  std::vector<Source> sources_;
  std::vector<int> messages_by_peer_;
};

}  // namespace starling

#endif  // COMM_QUANTIZED_ALL_REDUCE_H_
