// Crash injection for the in-memory store and links.
#ifndef COMM_LIVE_TESTING_PROCESS_LIVENESS_H_
#define COMM_LIVE_TESTING_PROCESS_LIVENESS_H_

#include <atomic>
#include <functional>

namespace starling {

// The crash flag of a simulated process. A dead process neither sends nor receives.
struct ProcessLiveness {
  // Precedes each message and each write to the store.
  bool MaySend() const {
    if (!is_dead) before_message();
    return !is_dead;
  }

  std::function<void()> before_message;  // may crash the process
  std::atomic<bool> is_dead = false;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_PROCESS_LIVENESS_H_
