// A communicator over torch.distributed, whose calls are made in Python
// (starling/_comm/_process_group_communicator.py).
//
// Keys never leave it: messages are matched by their order alone, as NCCL matches them, and the
// plan's rehearsal has checked that order. Whatever an exchange sends is posted when it starts, so
// waiting for it asks nothing more of the peers.
#ifndef PYTHON_LOOP_TORCH_COMMUNICATOR_H_
#define PYTHON_LOOP_TORCH_COMMUNICATOR_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/gather_packer.h"
#include "core/buffer.h"
#include "python/loop/loop_plan.h"

namespace starling {

// The interface to torch.distributed's asynchronous operations, each identified by a ticket.
class TorchTransport {
 public:
  using Messages = std::vector<std::pair<int, Buffer>>;  // with the worker at the other end

  virtual ~TorchTransport() = default;
  virtual absl::StatusOr<int64_t> Exchange(const Messages& sends, const Messages& receives) = 0;

  // Returns no ticket if torch is not to all-reduce this type among these workers.
  virtual absl::StatusOr<std::optional<int64_t>> AllReduce(absl::Span<const int> group,
                                                           Buffer values) = 0;
  virtual absl::Status Wait(int64_t ticket) = 0;  // once for each ticket
};

// A Communicator that sends the engine's messages through a TorchTransport.
class TorchCommunicator final : public Communicator {
 public:
  // `transport` is not owned.
  TorchCommunicator(int rank, const LoopPlan& plan, TorchTransport* transport);
  TorchCommunicator(int rank, int size, Place place, TorchTransport* transport);  // for exchanges

  void Abort(const absl::Status&) override {}  // The others time out, or their launcher ends them.

  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override;

  absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group, MessageKey key,
                                                  absl::Span<const Buffer> parts,
                                                  const ExchangeOptions& options) override {
    return packer_.AllGather(group, key, parts, options);
  }
  void EndOfStep() override { packer_.Flush(); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override;

  TorchTransport* const transport_;
  const bool overlaps_;  // whether the algorithm computes between an exchange and its use
  GatherPacker packer_{this};
};

}  // namespace starling

#endif  // PYTHON_LOOP_TORCH_COMMUNICATOR_H_
