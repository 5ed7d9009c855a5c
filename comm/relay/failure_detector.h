// A connection through a relay also ends when either tunnel breaks. This finds out whether the
// process at its other end is lost too.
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

// Thread-safe.
class RelayFailureDetector {
 public:
  // A process is lost if it does not answer within `timeout`, while `tunnel` stands.
  RelayFailureDetector(Tunnel* tunnel, absl::Duration timeout)
      : tunnel_(tunnel), timeout_(timeout) {}
  ~RelayFailureDetector() { Stop(); }

  // Calls `on_result` on another thread. Only the first call for a name counts.
  void Begin(const std::string& name, std::function<void(bool is_lost)> on_result);

  void Stop();  // After it no verdict comes, and the tunnel may be destroyed.

 private:
  Tunnel* const tunnel_;
  const absl::Duration timeout_;
  std::atomic<bool> stop_{false};
  std::mutex mutex_;
  std::map<std::string, std::future<void>> probes_;
};

}  // namespace starling

#endif  // COMM_RELAY_FAILURE_DETECTOR_H_
