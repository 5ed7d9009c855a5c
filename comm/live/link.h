// The interface to a process's peer connections within one membership view. Each change replaces
// the link, so that no message of an earlier view can arrive. A process has the rank site * shards
// + shard.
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
#include "comm/gather_packer.h"
#include "comm/mailbox.h"

namespace starling {

// A message of this size stays in the cache between the socket, the cipher and its use, and the
// transport never has to put it together from parts.
inline constexpr int64_t kLinkPieceBytes = 256 << 10;

// A process's connections to its peers in one membership view. Thread-safe. It must outlive its
// exchanges, also once it is closed.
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

  // Waits briefly for `is_done`, and returns its value. It is checked whenever an exchange ends.
  bool AwaitBriefly(const std::function<bool()>& is_done);

  // Returns the time without progress since `begin`. Progress is a transfer of data, or with
  // `counts_heartbeats` also a heartbeat.
  absl::Duration QuietSince(std::chrono::steady_clock::time_point begin,
                            bool counts_heartbeats = false);

 private:
  virtual std::unique_ptr<Work> Post(const std::shared_ptr<Exchanging>& exchange) = 0;
  virtual void CloseConnections() = 0;
  virtual Mailbox* mailbox() = 0;
  virtual std::chrono::steady_clock::time_point last_transfer() { return mailbox()->progress(); }
  void WakeWaiters();

  const int process_;
  const int processes_;
  std::mutex mutex_;
  std::condition_variable wakeup_;
  int64_t wakeups_ = 0;
};

// Owns a process's listening port, opens a link for each view, and probes other ports.
class LinkFactory {
 public:
  virtual ~LinkFactory() = default;

  virtual std::string address() const = 0;  // the same for all links

  // Opens a link, which accepts connections only from links of the same `change`. Any thread calls
  // `lost` with a process that cannot be reached, or with -1 if only a connection has ended, until
  // the link is closed.
  virtual absl::StatusOr<std::shared_ptr<LiveLink>> Open(int64_t change,
                                                         std::function<void(int process)> lost) = 0;

  // The liveness probe: returns whether `address` refuses connections. It may take a second.
  virtual bool IsRefused(const std::string& address) = 0;

  // The reachability probe: returns for each address whether it accepted a connection before
  // `should_continue` returned false.
  virtual std::vector<bool> Reach(const std::vector<std::string>& addresses,
                                  const std::function<bool()>& should_continue) = 0;
};

// A Communicator over a LiveLink, which adds collectives to it. Only one thread may use it.
class LinkCommunicator final : public Communicator {
 public:
  // With one worker per node, a sum adds in the order of the ranks.
  explicit LinkCommunicator(std::shared_ptr<LiveLink> link, int workers_per_node = 1);

  LiveLink* link() const { return link_.get(); }
  void Abort(const absl::Status&) override {}

  absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group, MessageKey key,
                                                  absl::Span<const Buffer> parts,
                                                  const ExchangeOptions& options) override {
    return packer_.AllGather(group, key, parts, options);
  }
  void EndOfStep() override { packer_.Flush(); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    return link_->Start(sends, receives, options);
  }

  const std::shared_ptr<LiveLink> link_;
  GatherPacker packer_{this};
};

}  // namespace starling

#endif  // COMM_LIVE_LINK_H_
