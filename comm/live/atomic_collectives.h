// Atomic commit for all-reduce and all-gather among members that may fail.
//
// The collectives that are in flight together form a transaction. A process that holds its results
// tells the other processes of its site, then the same shard of the other sites, and uses the
// results once all have confirmed. So if any process has used a result, all hold it. After a
// membership change, transactions below the cut keep their results, which include the failed site's
// input. The survivors repeat the others from their saved input.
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
#include "comm/live/progress_watch.h"

namespace starling {

// Runs collectives as atomic transactions on a background thread. Only the training thread calls
// it. `agent` is not owned, and must be stopped before this object is destroyed.
class AtomicCollectives {
 public:
  AtomicCollectives(MembershipAgent* agent, ProgressWatch* progress);
  ~AtomicCollectives();

  // Adds a collective to the open transaction, or opens one. Work::Wait or Seal closes it.
  std::unique_ptr<Work> Start(std::shared_ptr<Collective> collective);
  void Seal();
  // Waits until all transactions have ended, which is certain once the agent has stopped.
  void Drain();

 private:
  // A group of collectives that commit or are repeated together.
  struct Transaction {
    int64_t number = 0;
    std::vector<std::shared_ptr<Collective>> collectives;
    bool is_sealed = false;
    bool has_ended = false;
    bool was_interrupted = false;  // by a failure or a change of members
    std::string error;
    // When the last site began it. It is read only after the transaction has ended.
    absl::Time all_arrived = absl::InfinitePast();
  };
  class TransactionWork;
  class Attempt;

  void Run();
  absl::Status RunToCompletion(Transaction* transaction);

  // Returns collective number `index` once it has begun, or null if the transaction has no more.
  Collective* AwaitCollective(Transaction* transaction, size_t index);

  MembershipAgent* const agent_;
  ProgressWatch* const progress_;
  std::unique_ptr<LinkCommunicator> comm_;  // used only by the background thread

  std::mutex mutex_;  // guards what follows, and all transactions
  std::condition_variable begun_;
  std::condition_variable ended_;
  std::deque<std::shared_ptr<Transaction>> queue_;
  bool stops_ = false;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_ATOMIC_COLLECTIVES_H_
