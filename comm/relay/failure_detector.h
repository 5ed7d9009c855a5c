// Failure detection for peers behind a relay. A relayed connection also ends when either tunnel
// breaks, so its end alone does not show that the peer has failed.
#ifndef COMM_RELAY_FAILURE_DETECTOR_H_
#define COMM_RELAY_FAILURE_DETECTOR_H_

#include <atomic>
#include <functional>
#include <future>
#include <map>
#include <mutex>
#include <string>

#include "absl/time/time.h"
#include "comm/relay/tunnel.h"

namespace starling {

// Probes a disconnected peer to tell its crash from a broken tunnel. Thread-safe.
class RelayFailureDetector {
 public:
  // A process has failed if it does not answer within `timeout` while `tunnel` is connected.
  RelayFailureDetector(Tunnel* tunnel, absl::Duration timeout)
      : tunnel_(tunnel), timeout_(timeout) {}
  ~RelayFailureDetector() { Stop(); }

  // Calls `on_result` on another thread. Only the first call for a name counts.
  void Begin(const std::string& name, std::function<void(bool is_lost)> on_result);

  void Stop();  // Afterwards no callback runs, and the tunnel may be destroyed.

 private:
  Tunnel* const tunnel_;
  const absl::Duration timeout_;
  std::atomic<bool> stop_{false};
  std::mutex mutex_;
  std::map<std::string, std::future<void>> probes_;
};

}  // namespace starling

#endif  // COMM_RELAY_FAILURE_DETECTOR_H_
