// The gatherer hands an algorithm each neighbour's vector by itself, bucket by bucket, where Mixer
// gives only their weighted sum. Robust aggregation and methods with state per edge need that.
//
//   ASSIGN_OR_RETURN(gatherer_, Gatherer::Create(worker, x.type));
//   gatherer_->Begin(info.round, b, x(b));
//   gatherer_->End(b);
//   for (const Gatherer::Message& message : gatherer_->messages(b)) ...
//
// Without a topology it is an all-gather, and all workers get the same messages. It keeps no state,
// so an exchange must end in the step in which it begins.
//
// Traffic: one message for each edge to another worker, also in rounds of groups
// (AlgorithmFacts::Exchange::groups_as_edges). Memory: one vector for each sender.
#ifndef OPTIM_GATHERER_H_
#define OPTIM_GATHERER_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "optim/worker.h"

namespace starling {

class Gatherer {
 public:
  struct Message {
    int sender;
    double weight;  // in gamma W + (1 - gamma) I, or without a topology equal for all
    Buffer values;  // in mixing.precision
  };

  // The vectors are of `type`, and messages use `stream`. Returns FAILED_PRECONDITION for
  // mixing.compressor, mixing.rounds and mixing.staleness.
  static absl::StatusOr<std::unique_ptr<Gatherer>> Create(const Worker& worker, DType type,
                                                          uint16_t stream = 1);

  // No exchange may be in flight.
  void SetMembers(const Membership& membership);

  // Starts to send a copy of `values`, the elements of `bucket`. Without mixing.overlap it waits.
  absl::Status Begin(int64_t round, int bucket, Buffer values);
  absl::Status End(int bucket);

  // Returns the messages that have arrived, by the ranks of their senders. They are valid from End
  // to the next Begin of the bucket. Over a topology this worker's own vector is always among them,
  // and has the weight of those that are missing too (round_conditions.h).
  absl::Span<const Message> messages(int bucket) const { return flights_[bucket].messages; }

 private:
  struct Flight {
    std::vector<Message> messages;
    std::unique_ptr<Work> work;
  };

  Gatherer(const Worker& worker, DType type, uint16_t stream);

  // Returns the bucket's part of the vector with this number, which it allocates when first asked.
  absl::StatusOr<Buffer> Memory(size_t number, int bucket);

  // Both fill in sends_, receives_ and the bucket's messages.
  absl::Status ToNeighbours(const MessageKey& key, Buffer own);
  absl::Status ToEveryone(const MessageKey& key, Buffer own);

  Worker worker_;
  const DType sent_type_;
  const uint16_t stream_;
  std::vector<int> members_;
  std::vector<Buffer> memory_;   // the own vector, then all others
  std::vector<Flight> flights_;  // by bucket
  std::vector<Send> sends_;
  std::vector<Receive> receives_;
};

}  // namespace starling

#endif  // OPTIM_GATHERER_H_
