// State transfer from a member (the donor) to a joining site (the learner). The donor never blocks
// on it. Items are sent in pieces that are kept until they are acknowledged, so a transfer resumes
// where it was after a membership change.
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

// Sends a donor's state to its learners. Only the training thread calls it. A background thread
// sends and frees the pieces, however long a step takes.
class StateSender {
 public:
  explicit StateSender(MembershipAgent* agent) : agent_(agent) {}
  ~StateSender();  // The agent must have stopped.

  // Begins a transfer to `site`. `transfer_id` is the number of the change that has ordered it.
  void Open(int site, int64_t transfer_id);

  // These do nothing if a later change has ended the download.
  void SendItem(int site, std::string item, bool is_last);
  void AdmitCaughtUpLearners();

  std::vector<int> sites();  // that expect more items

 private:
  // One message of an item.
  struct Piece {
    std::shared_ptr<const std::string> item;
    Buffer bytes;
    int64_t record;
    std::unique_ptr<Work> work;  // destroyed before the item
  };
  // The send queue and flow control for one learner.
  struct Stream {
    int64_t number = 0;
    std::shared_ptr<LiveLink> link;
    std::deque<Piece> pieces;  // that are not acknowledged
    int64_t first = 0;         // the number of the first of them
    size_t sent = 0;           // how many of them are in flight
    int64_t records = 0;
    int64_t state_bytes = 0;
    int64_t backlog = 0;
    std::deque<absl::Time> acks;  // the recent ones
    bool is_complete = false;
  };

  void Run();

  // These send what the window allows, with the mutex held. They return whether any stream, or the
  // given one, is still active.
  bool SendPending();
  bool SendPending(int site, Stream* stream, const MembershipAgent::View& view);

  MembershipAgent* const agent_;
  std::mutex mutex_;  // guards the next two
  std::map<int, Stream> streams_;
  bool is_running_ = false;
  std::thread thread_;
};

// Receives and acknowledges a donor's state at a learner.
class StateReceiver {
 public:
  explicit StateReceiver(MembershipAgent* agent) : agent_(agent) {}

  // Waits for the next item. Returns nothing if this process is no longer a learner.
  absl::StatusOr<std::optional<std::string>> ReceiveItem();

 private:
  // Returns whether the piece arrived while the link was still open.
  absl::StatusOr<bool> Receive(const MembershipAgent::View& view, int donor, Buffer into,
                               bool ends_item);

  MembershipAgent* const agent_;
  int64_t transfer_id_ = -1;
  int64_t next_ = 0;
  std::optional<std::string> item_;  // once its size is known
  int64_t filled_ = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_STATE_TRANSFER_H_
