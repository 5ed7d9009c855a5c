// Makes sums and gathers all or nothing, on a thread of its own.
//
// A process that holds the results of an average tells its site's other processes, then the same
// shard of the other sites, and uses them once all have told it. So if anybody has used an average,
// everybody holds it. After a change, those below the cut stand, with the lost site's share. The
// others are repeated among the survivors, from the kept input.
#ifndef COMM_LIVE_ATOMIC_COLLECTIVES_H_
#define COMM_LIVE_ATOMIC_COLLECTIVES_H_

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "comm/live/link.h"
#include "comm/live/members.h"
#include "comm/live/membership_agent.h"

namespace starling {

// The training thread uses it. The roster is not owned, and must be stopped before this ends.
class AtomicCollectives {
 public:
  explicit AtomicCollectives(MembershipAgent* agent);
  ~AtomicCollectives();

  // Adds to the average that is open, or opens one. Its Wait, or Seal, closes that.
  std::unique_ptr<Work> Start(std::shared_ptr<Collective> collective);
  void Seal();
  void Drain();  // Waits until all averages have ended, which they do once the roster has stopped.

 private:
  struct Transaction {
    int64_t number = 0;
    std::vector<std::shared_ptr<Collective>> collectives;
    bool is_sealed = false, has_ended = false;
    std::string error;
  };
  class TransactionWork;
  class Attempt;

  void Run();
  absl::Status RunToCompletion(Transaction* transaction);

  // Returns collective number `index` once it has begun, or null if the average has no more.
  Collective* AwaitCollective(Transaction* transaction, size_t index);

  MembershipAgent* const agent_;
  std::unique_ptr<LinkCommunicator> comm_;  // the thread's

  std::mutex mutex_;  // guards what follows, and all averages
  std::condition_variable begun_, ended_;
  std::deque<std::shared_ptr<Transaction>> queue_;
  bool stops_ = false;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_ATOMIC_COLLECTIVES_H_
