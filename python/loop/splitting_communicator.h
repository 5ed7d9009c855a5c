// Splits a worker's traffic among its processes. They all run the same engine on the same values,
// so each message needs to be sent only once.
#ifndef PYTHON_LOOP_SPLITTING_COMMUNICATOR_H_
#define PYTHON_LOOP_SPLITTING_COMMUNICATOR_H_

#include <functional>
#include <list>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"

namespace starling {

// The processes that replicate one worker, and their collectives. All of them must make the same
// calls in the same order.
struct IntraWorkerReplicas {
  int position = 0;
  int count = 1;
  std::function<absl::Status(Buffer values, int source)> broadcast;
  std::function<absl::Status(bool* flag)> any;  // null if no exchange can lapse
};

// A Communicator that exchanges only this process's slice of each message, and broadcasts the
// result within the worker.
class SplittingCommunicator final : public Communicator {
 public:
  // `peers` reaches the processes at the same position in the other workers, and is not owned.
  SplittingCommunicator(Communicator* peers, IntraWorkerReplicas replicas);

  void Abort(const absl::Status& reason) override { peers_->Abort(reason); }

  // Waits for what is in flight, because between steps one process alone may ask for that.
  void EndOfStep() override;

  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override;
  absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group, MessageKey key,
                                                  absl::Span<const Buffer> parts,
                                                  const ExchangeOptions& options) override;

 private:
  class SplitWork;

  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override;
  Buffer SliceOf(Buffer whole, int position) const;
  Buffer OwnSlice(Buffer whole) const { return SliceOf(whole, replicas_.position); }
  absl::Status AgreeOn(Buffer message) const;

  Communicator* const peers_;
  const IntraWorkerReplicas replicas_;
  std::list<Work*> works_;  // oldest first
};

}  // namespace starling

#endif  // PYTHON_LOOP_SPLITTING_COMMUNICATOR_H_
