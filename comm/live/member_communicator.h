// The adapter between the engine's Communicator interface and a changing group of workers.
#ifndef COMM_LIVE_MEMBER_COMMUNICATOR_H_
#define COMM_LIVE_MEMBER_COMMUNICATOR_H_

#include <memory>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/live/members.h"

namespace starling {

// A Communicator that sends through Members, and stages device buffers in host memory.
class MemberCommunicator final : public Communicator {
 public:
  // `members` is not owned. It reads a collective's host input in place, so a caller that abandons
  // a collective must call Members::Leave before it frees the input.
  MemberCommunicator(int rank, int size, Place place, Members* members);

  // Constructs it for a trainer, whose all-reduces in kCollectivesStream are measurements. `world`
  // gives the clock, and may be null.
  MemberCommunicator(int rank, int size, int workers_per_node, Members* members,
                     Communicator* world);

  Simulation* simulation() override { return world_ == nullptr ? nullptr : world_->simulation(); }
  Colocation* colocation() override { return world_ == nullptr ? nullptr : world_->colocation(); }

  void Abort(const absl::Status& reason) override {
    if (world_ == nullptr) {
      members_->Leave(/*waits=*/false);
    } else {
      world_->Abort(reason);
    }
  }
  void EndOfStep() override { members_->EndOfStep(); }

  // Unless a sum may lapse, its group must be all members. So must that of a gather.
  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override;
  absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group, MessageKey key,
                                                  absl::Span<const Buffer> parts,
                                                  const ExchangeOptions& options) override;

 private:
  // Treats every point-to-point exchange as gossip.
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override;

  Members* const members_;
  Communicator* const world_ = nullptr;
  const bool is_trainers_ = false;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBER_COMMUNICATOR_H_
