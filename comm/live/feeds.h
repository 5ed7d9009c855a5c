// The downloads of sites that join. A donor never waits for one. Items travel in pieces, which are
// kept until they are acknowledged, so a download goes on after a change where it was.
#ifndef COMM_LIVE_FEEDS_H_
#define COMM_LIVE_FEEDS_H_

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
#include "comm/live/roster.h"

namespace starling {

// A donor's side. The training thread uses it. While there are downloads, a thread of its own sends
// and frees their pieces, however long a step takes.
class Feeds {
 public:
  explicit Feeds(Roster* roster) : roster_(roster) {}
  ~Feeds();  // The roster must have stopped.

  // Begins the download that change number `feed` has called for.
  void Open(int site, int64_t feed);

  // These do nothing if a later change has ended the download.
  void Give(int site, std::string item, bool is_last);
  void AdmitThoseWhoCaughtUp();

  std::vector<int> sites();  // that expect more items

 private:
  struct Piece {
    std::shared_ptr<const std::string> item;
    Buffer bytes;
    int64_t record;
    std::unique_ptr<Work> work;  // destroyed before the item
  };
  struct Feed {
    int64_t number = 0;
    std::shared_ptr<LiveLink> link;
    std::deque<Piece> pieces;  // that are not acknowledged
    int64_t first = 0;         // the number of the first of them
    size_t sent = 0;           // of them
    int64_t records = 0, state_bytes = 0, backlog = 0;
    std::deque<absl::Time> receipts;  // the recent ones
    bool is_complete = false;
  };

  void Run();

  // These send what is due, with the mutex held, and return whether any feed, or this one, goes on.
  bool Pump();
  bool Pump(int site, Feed* feed, const Roster::Era& era);

  Roster* const roster_;
  std::mutex mutex_;  // guards the next two
  std::map<int, Feed> feeds_;
  bool is_running_ = false;
  std::thread thread_;
};

// A learner's side.
class Download {
 public:
  explicit Download(Roster* roster) : roster_(roster) {}

  // Returns nothing if this process is no learner any more.
  absl::StatusOr<std::optional<std::string>> Take();

 private:
  // Returns whether the piece has arrived, and counts.
  absl::StatusOr<bool> Receive(const Roster::Era& era, int donor, Buffer into, bool ends_item);

  Roster* const roster_;
  int64_t feed_ = -1, next_ = 0;
  std::optional<std::string> item_;  // once its size is known
  int64_t filled_ = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_FEEDS_H_
