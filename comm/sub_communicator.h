// Some workers of a world as a world of their own, with ranks 0, 1, ... What runs in it, such as
// algorithms and group sums, does not know of the others.
#ifndef COMM_SUB_COMMUNICATOR_H_
#define COMM_SUB_COMMUNICATOR_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"

namespace starling {

class SubCommunicator final : public Communicator {
 public:
  // `ranks` has the workers of the new world, by their new ranks, as ranks in `world`. This worker
  // is number `rank` of them. `world` is not owned. It carries all messages and records them, so
  // two of its SubCommunicators may use the same keys only if they share no pair of workers.
  SubCommunicator(Communicator* world, int rank, std::vector<int> ranks);

  // A bucket that the workers of the new world do not all have under the same number, because each
  // of them stands for several workers that have divided the buckets in a way of their own.
  struct Bucket {
    int number = 0;          // equal for all who have this bucket
    int64_t count = 0;       // of its elements
    std::vector<int> ranks;  // who has it, by ranks of the new world, as ranks in `world`
  };

  // From now on a message whose key names bucket b goes to those who have buckets[b]. Exchanges of
  // anything but whole buckets, or bytes that stand for them, return UNIMPLEMENTED.
  void SetBuckets(std::vector<Bucket> buckets) { buckets_ = std::move(buckets); }

  void Abort(const absl::Status& reason) override { world_->Abort(reason); }

  // Adds in the order that the ranks in `world` have.
  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override;
  Simulation* simulation() override { return world_->simulation(); }
  Queue* background_queue() override { return world_->background_queue(); }
  MessagePool* message_pool() override { return world_->message_pool(); }

 protected:
  // Returns UNIMPLEMENTED for receives from kAnyone.
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override;

 private:
  Communicator* const world_;
  // Returns who gets messages with this key, by ranks, and makes the key that they know it by.
  absl::StatusOr<const std::vector<int>*> RanksFor(const Buffer& data, MessageKey* key) const;

  const std::vector<int> ranks_;
  std::vector<Bucket> buckets_;  // empty if all have the same ones
};

}  // namespace starling

#endif  // COMM_SUB_COMMUNICATOR_H_
