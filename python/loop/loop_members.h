// Elastic membership for a user's training loop (starling/_method/engine/_elastic_membership.py).
#ifndef PYTHON_LOOP_LOOP_MEMBERS_H_
#define PYTHON_LOOP_LOOP_MEMBERS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/member_communicator.h"
#include "comm/live/members.h"
#include "core/buffer.h"
#include "optim/elastic_worker.h"
#include "python/loop/loop_plan.h"
#include "python/loop/torch_communicator.h"

namespace starling {

// Owns a loop's live or replayed Members, and applies their changes between steps. It outlives the
// loop's engines, which a resume or a state transfer replaces.
class LoopMembers {
 public:
  LoopMembers(std::shared_ptr<const LoopPlan> plan, int rank, std::unique_ptr<Members> members);

  // Follows the plan's history. `transport` connects this shard of all workers.
  static absl::StatusOr<std::unique_ptr<LoopMembers>> Replay(
      const std::shared_ptr<const LoopPlan>& plan, int rank, int shard,
      std::unique_ptr<TorchTransport> transport);

  Members* members() const { return members_.get(); }
  ElasticWorker* elastic() { return &elastic_; }

  // As in ElasticWorker.
  absl::StatusOr<std::optional<int64_t>> BeforeStep(int64_t step, ElasticWorker::Loop* loop);

  // Replaces `values`, on the host, by their sum over the members. Returns those who have counted.
  // `round` is as for Collective::is_call.
  absl::StatusOr<std::vector<int>> Sum(Buffer values, int64_t round);

  // `table` is on the host, and has a row of bytes for each living member. This fills in the
  // others' rows, and returns the members whose rows count.
  absl::StatusOr<std::vector<int>> Gather(Buffer table);

 private:
  // Members change where a mixing has just ended, so that nothing is in flight.
  int64_t BoundaryAfter(int64_t step);

  // Waits for a collective, and takes the members that it has lost out of `counted`.
  absl::Status Await(Work* work, Buffer result, std::vector<int>* counted);

  const std::shared_ptr<const LoopPlan> plan_;
  std::unique_ptr<TorchTransport> transport_;  // of a replay
  std::unique_ptr<TorchCommunicator> world_;
  const std::unique_ptr<Members> members_;
  MemberCommunicator between_steps_;
  ElasticWorker elastic_;
  int64_t asked_ = 0, boundary_ = 0;  // No boundary lies between them.
};

}  // namespace starling

#endif  // PYTHON_LOOP_LOOP_MEMBERS_H_
