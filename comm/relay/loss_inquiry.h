// A connection through a relay also ends when either tunnel breaks. This finds out whether the
// process at its other end is lost too.
#ifndef COMM_RELAY_LOSS_INQUIRY_H_
#define COMM_RELAY_LOSS_INQUIRY_H_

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
class LossInquiry {
 public:
  // A process is lost if it does not answer within `patience`, while `tunnel` stands.
  LossInquiry(Tunnel* tunnel, absl::Duration patience) : tunnel_(tunnel), patience_(patience) {}
  ~LossInquiry() { Stop(); }

  // Calls `verdict` on another thread. Only the first call for a name counts.
  void Begin(const std::string& name, std::function<void(bool is_lost)> verdict);

  void Stop();  // After it no verdict comes, and the tunnel may be destroyed.

 private:
  Tunnel* const tunnel_;
  const absl::Duration patience_;
  std::atomic<bool> stop_{false};
  std::mutex mutex_;
  std::map<std::string, std::future<void>> inquiries_;
};

}  // namespace starling

#endif  // COMM_RELAY_LOSS_INQUIRY_H_
