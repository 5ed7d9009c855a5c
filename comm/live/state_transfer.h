// The downloads of sites that join. A donor never waits for one. Items travel in pieces, which are
// kept until they are acknowledged, so a download goes on after a change where it was.
#ifndef COMM_LIVE_STATE_TRANSFER_H_
#define COMM_LIVE_STATE_TRANSFER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/link.h"
#include "comm/live/membership_agent.h"

namespace starling {

// A donor's side. The training thread uses it. While there are downloads, a thread of its own sends
// and frees their pieces, however long a step takes.
class StateSender {
 public:
  explicit StateSender(MembershipAgent* agent) : agent_(agent) {}
  ~StateSender();  // The roster must have stopped.

  // Begins the download that change number `transfer_id` has called for.
  void Open(int site, int64_t transfer_id);

  // These do nothing if a later change has ended the download.
  void SendItem(int site, std::string item, bool is_last);
  void AdmitCaughtUpLearners();

  std::vector<int> sites();  // that expect more items

 private:
  struct Piece {
    std::shared_ptr<const std::string> item;
    Buffer bytes;
    int64_t record;
    std::unique_ptr<Work> work;  // destroyed before the item
  };
  struct Stream {
    int64_t number = 0;
    std::shared_ptr<LiveLink> link;
    std::deque<Piece> pieces;  // that are not acknowledged
    int64_t first = 0;         // the number of the first of them
    size_t sent = 0;           // of them
    int64_t records = 0, state_bytes = 0, backlog = 0;
    std::deque<absl::Time> acks;  // the recent ones
    bool is_complete = false;
  };

  void Run();

  // These send what is due, with the mutex held, and return whether any stream, or this one, goes
  // on.
  bool SendPending();
  bool SendPending(int site, Stream* stream, const MembershipAgent::View& view);

  MembershipAgent* const agent_;
  std::mutex mutex_;  // guards the next two
  std::map<int, Stream> streams_;
  bool is_running_ = false;
  std::thread thread_;
};

// A learner's side.
class StateReceiver {
 public:
  explicit StateReceiver(MembershipAgent* agent) : agent_(agent) {}

  // Returns nothing if this process is no learner any more.
  absl::StatusOr<std::optional<std::string>> ReceiveItem();

 private:
  // Returns whether the piece has arrived, and counts.
  absl::StatusOr<bool> Receive(const MembershipAgent::View& view, int donor, Buffer into,
                               bool ends_item);

  MembershipAgent* const agent_;
  int64_t transfer_id_ = -1, next_ = 0;
  std::optional<std::string> item_;  // once its size is known
  int64_t filled_ = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_STATE_TRANSFER_H_
