// Messages that keep a blocked gossip peer from being suspected.
//
// A site that waits for a late neighbour delays its other neighbours in turn. It notifies them, so
// that they do not suspect it in place of the late one. A site that waits in averaged() announces
// that too, because its neighbours may have passed that step without the call.
#ifndef COMM_LIVE_WAIT_NOTICES_H_
#define COMM_LIVE_WAIT_NOTICES_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "comm/live/link.h"

namespace starling {

// Tells `peer` that this process waits in transaction number `transaction`, after so many `steps`.
void AnnounceCall(LiveLink* link, int peer, int64_t transaction, int64_t steps);

// Sends and receives the notices by which a process says that it is waiting, or making steps. One
// thread uses it, and destroys it only once the link is closed.
class WaitNotices {
 public:
  enum class Kind { kWaiting, kProgress };

  WaitNotices(std::shared_ptr<LiveLink> link, std::vector<int> peers, Kind kind = Kind::kWaiting)
      : link_(std::move(link)), peers_(std::move(peers)), kind_(kind) {}

  void SendToAll();

  // Returns whether `peer` has sent a notice since the last call.
  bool HasNewFrom(int peer);

  // Returns the steps that `peer` has announced for a transaction, if it has.
  std::optional<int64_t> CallOf(int peer, int64_t transaction);

  const std::vector<int>& peers() const { return peers_; }

 private:
  // The pending receives from one peer.
  struct Inbox {
    int64_t taken = 0;
    std::unique_ptr<Work> next;
    int64_t transaction = -1;
    int64_t steps = 0;
    std::unique_ptr<Work> call;
  };

  const std::shared_ptr<LiveLink> link_;
  const std::vector<int> peers_;
  const Kind kind_;
  int64_t sent_ = 0;
  std::vector<std::unique_ptr<Work>> sending_;
  std::map<int, Inbox> inboxes_;
};

}  // namespace starling

#endif  // COMM_LIVE_WAIT_NOTICES_H_
