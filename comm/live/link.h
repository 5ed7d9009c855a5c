// One process's connections from one change of members to the next. Each change replaces them, so
// that no message of an earlier attempt can arrive. Process number site * shards + shard is a rank.
#ifndef COMM_LIVE_LINK_H_
#define COMM_LIVE_LINK_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/exchanging.h"
#include "comm/mailbox.h"

namespace starling {

// A message of this size stays in the cache between the socket, the cipher and its use, and the
// transport never has to put it together from parts.
inline constexpr int64_t kLinkPieceBytes = 256 << 10;

// Thread-safe. It must outlive its exchanges, also once it is closed.
class LiveLink {
 public:
  LiveLink(int process, int processes) : process_(process), processes_(processes) {}
  virtual ~LiveLink() = default;

  int process() const { return process_; }
  int processes() const { return processes_; }

  // Takes an address for each process, or "". It watches the connections to `watched` from now on.
  virtual void Connect(const std::vector<std::string>& addresses,
                       const std::vector<int>& watched) = 0;

  // All exchanges end with ABORTED, now and later.
  void Close();

  std::unique_ptr<Work> Start(absl::Span<const Send> sends, absl::Span<const Receive> receives,
                              ExchangeOptions options = {});

  // Returns true as soon as `is_done` does, and false after a moment. It looks again whenever an
  // exchange ends.
  bool AwaitBriefly(const std::function<bool()>& is_done);

  // Returns for how long since `begin` no transfer has advanced, or not even a heartbeat has come.
  absl::Duration QuietSince(std::chrono::steady_clock::time_point begin,
                            bool counts_heartbeats = false);

 private:
  virtual std::unique_ptr<Work> Post(const std::shared_ptr<Exchanging>& exchange) = 0;
  virtual void CloseConnections() = 0;
  virtual Mailbox* mailbox() = 0;
  virtual std::chrono::steady_clock::time_point last_transfer() { return mailbox()->progress(); }
  void WakeWaiters();

  const int process_, processes_;
  std::mutex mutex_;
  std::condition_variable wakeup_;
  int64_t wakeups_ = 0;
};

// Makes the links of one process.
class LinkFactory {
 public:
  virtual ~LinkFactory() = default;

  virtual std::string address() const = 0;  // the same for all of them

  // Only links for the same `change` let each other in. Any thread calls `lost` with a process that
  // cannot be reached, or with -1 if only a connection has ended, until the link is closed.
  virtual absl::StatusOr<std::shared_ptr<LiveLink>> Open(int64_t change,
                                                         std::function<void(int process)> lost) = 0;

  // Returns whether the machine says that nothing listens at `address`. It may take a second.
  virtual bool IsRefused(const std::string& address) = 0;

  // Returns for each address whether it has accepted a connection while `should_continue` allowed.
  virtual std::vector<bool> Reach(const std::vector<std::string>& addresses,
                                  const std::function<bool()>& should_continue) = 0;
};

// Gives a link group sums. Only one thread may use it.
class LinkCommunicator final : public Communicator {
 public:
  // With one worker per node, a sum adds in the order of the ranks.
  explicit LinkCommunicator(std::shared_ptr<LiveLink> link, int workers_per_node = 1);

  LiveLink* link() const { return link_.get(); }
  void Abort(const absl::Status&) override {}

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    return link_->Start(sends, receives, options);
  }

  const std::shared_ptr<LiveLink> link_;
};

}  // namespace starling

#endif  // COMM_LIVE_LINK_H_
