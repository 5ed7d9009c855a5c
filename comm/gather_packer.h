// Sends the short all-gathers of a step as one message for each peer. Between processes, a message
// costs system calls and wake-ups at both ends, however short it is.
#ifndef COMM_GATHER_PACKER_H_
#define COMM_GATHER_PACKER_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"

namespace starling {

// Implements AllGather and EndOfStep for a communicator, which must outlive all Works.
class GatherPacker {
 public:
  // Of one member's parts together. A longer message gains little, and would be copied twice more.
  static constexpr int64_t kMostBytes = 64 << 10;

  explicit GatherPacker(Communicator* comm) : comm_(comm) {}

  // As Communicator::AllGather. With ExchangeOptions::may_be_packed, a short part on the host is
  // held until Flush, or until a wait for any part of its message.
  absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group, MessageKey key,
                                                  absl::Span<const Buffer> parts,
                                                  const ExchangeOptions& options);

  // Sends what is held. If that fails, the waits return the error.
  void Flush();

 private:
  class Pack;
  class PackedWork;

  Communicator* const comm_;
  std::weak_ptr<Pack> latest_;  // Its Works own it, so nothing is sent once all are given up.
};

}  // namespace starling

#endif  // COMM_GATHER_PACKER_H_
