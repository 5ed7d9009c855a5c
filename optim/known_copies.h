// What workers know of each other's vectors where messages are compressed (mixing.compressor).
//
// Of its vector y_i every worker i has a copy c_i that its neighbours know too. Messages say how
// the copy changes, and workers mix the copies:
//
//   c_i <- m c_i + C(y_i - m c_i)                   c_i = 0 at first
//   y_i <- y_i + gamma (sum_j W_ij c_j - c_i)
//
// C is the compressor and m is mixing.memory. With m = 1 a message makes up for what earlier ones
// have left out, and c_i follows y_i. That is CHOCO-SGD (Koloskova, Stich, Jaggi, "Decentralized
// stochastic optimization and gossip algorithms with compressed communication", ICML 2019). With m
// = 0 the message stands alone, and workers mix only what the compressor has chosen from y_i. The
// mean of all y_i stays as it is, because the columns of W sum to one.
//
// A worker needs no copy of each neighbour's copy, but only the pull p_i = sum_j W_ij c_j - c_i,
// which every message changes. Each round of the topology's period has copies of its own, so that
// only the partners of a round send to each other.
//
// Traffic: one message for each edge to another worker, also in rounds of groups, unless these can
// all-reduce their messages (Compressor::summable). Memory: for each vector and round of the period
// c_i (not with m = 0) and p_i, and one message for each neighbour.
#ifndef OPTIM_KNOWN_COPIES_H_
#define OPTIM_KNOWN_COPIES_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/state.h"
#include "optim/bucket_messages.h"
#include "optim/worker.h"

namespace starling {

class KnownCopies {
 public:
  // Of `vectors` vectors of `type`. Messages use the streams from `stream` to stream + vectors - 1.
  // Returns FAILED_PRECONDITION if the vectors lie on a device, whose memory compressors cannot
  // read, if the compressor does not add up (Compressor::adds_up), and if the topology never
  // repeats although messages refer to earlier ones.
  static absl::StatusOr<std::unique_ptr<KnownCopies>> Create(const Worker& worker, DType type,
                                                             uint16_t stream, int vectors);

  // Changes this worker's copies for `round` and starts to tell its neighbours. values[v] are the
  // bucket's elements of vector v. They are overwritten. Returns null if the worker has no
  // neighbours in this round.
  absl::StatusOr<std::unique_ptr<Work>> Begin(int64_t round, int bucket,
                                              absl::Span<const Buffer> values);

  // Takes in what the neighbours have sent, when the Work of Begin has ended.
  absl::Status End(int64_t round, int bucket);

  // Takes the place of End if the exchange has lapsed. The copies are wrong until SetTopology.
  void Lapse(int64_t round, int bucket);

  // Returns p_i for the bucket's elements, or an empty buffer if the worker has no neighbours.
  Buffer pull(int64_t round, int bucket, int vector) const;

  // Sets all copies to zero. All workers must do this between the same steps.
  void Forget();

  // Goes on over `topology`, which is not owned, with copies of zero.
  absl::Status SetTopology(const Topology* topology);

  absl::Status VisitState(StateVisitor* visitor, absl::string_view prefix);

 private:
  KnownCopies(const Worker& worker, DType type, uint16_t stream, int vectors);

  struct Copies {
    Arena own;   // c_i; empty if mixing.memory is 0
    Arena pull;  // p_i
  };

  absl::Status Allocate();
  absl::Status ReserveMessages(size_t neighbours);
  const Copies& CopiesOf(int64_t round, int vector) const {
    const int64_t rounds = static_cast<int64_t>(copies_.size()) / vectors_;
    return copies_[round % rounds * vectors_ + vector];
  }
  Buffer Part(const Arena& whole, int bucket) const;
  Buffer Message(Buffer whole, int bucket) const;
  bool AllReduces(const MixingRound& w) const;
  Buffer Sums(int bucket) const;  // of all vectors, one behind the other
  Buffer Sum(int bucket, int vector) const;
  absl::StatusOr<std::unique_ptr<Work>> BeginSum(int64_t round, int bucket,
                                                 absl::Span<const int> group);

  Worker worker_;
  DType type_;
  uint16_t stream_;
  int vectors_;
  BucketMessages messages_;
  std::vector<Copies> copies_;                // by round of the period, and by vector
  std::vector<Buffer> sent_;                  // messages of all buckets, by vector
  std::vector<std::vector<Buffer>> arrived_;  // the same by neighbour, and by vector
  Buffer sums_;                               // of a group's messages, by bucket and vector
  std::vector<Source> terms_;                 // scratch
  std::vector<Send> sends_;                   // scratch
  std::vector<Receive> receives_;             // scratch
};

}  // namespace starling

#endif  // OPTIM_KNOWN_COPIES_H_
