// What the store and the links in memory know of a process. A dead one neither sends nor receives.
#ifndef COMM_LIVE_TESTING_PROCESS_LIVENESS_H_
#define COMM_LIVE_TESTING_PROCESS_LIVENESS_H_

#include <atomic>
#include <functional>

namespace starling {

struct ProcessLiveness {
  // Precedes each message and each write to the store.
  bool MaySend() const {
    if (!is_dead) before_message();
    return !is_dead;
  }

  std::function<void()> before_message;  // may end this life
  std::atomic<bool> is_dead = false;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_PROCESS_LIVENESS_H_
