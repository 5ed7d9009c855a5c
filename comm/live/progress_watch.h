// Tells a slow site from one that hangs. Heartbeats cannot, because a background thread sends them.
//
// A member that makes steps between two exchanges sends the others a notice now and then. Any
// member's notice restarts the time limit of a wait, because the awaited site may itself wait for
// that member. If a site hangs, all others soon stop stepping, and the limit then expires.
#ifndef COMM_LIVE_PROGRESS_WATCH_H_
#define COMM_LIVE_PROGRESS_WATCH_H_

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>

#include "absl/time/time.h"
#include "comm/live/membership_agent.h"
#include "comm/live/wait_notices.h"

namespace starling {

// Sends and receives one process's progress notices. Destroy it only once the agent has stopped.
class ProgressWatch {
 public:
  using Clock = std::chrono::steady_clock;

  explicit ProgressWatch(MembershipAgent* agent) : agent_(agent) {}

  // Only the training thread calls these. A collective shows progress as well as a notice does.
  void BeginStep();
  void BeginCollective() { last_sent_ = Clock::now(); }

  // Returns how much of a wait since `begin` counts towards its time limit. `view` must have a
  // link. It is thread-safe.
  absl::Duration Stall(const MembershipAgent::View& view, Clock::time_point begin);

 private:
  void ReceiveNotices(const MembershipAgent::View& view);

  MembershipAgent* const agent_;
  Clock::time_point last_sent_ = Clock::now();

  std::mutex mutex_;
  int64_t change_ = -1;  // whose link `notices_` uses
  std::optional<WaitNotices> notices_;
  Clock::time_point last_received_;
};

}  // namespace starling

#endif  // COMM_LIVE_PROGRESS_WATCH_H_
