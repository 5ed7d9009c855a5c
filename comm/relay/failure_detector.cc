#include "comm/relay/failure_detector.h"

#include <utility>

#include "absl/time/clock.h"

namespace starling {

void RelayFailureDetector::Begin(const std::string& name, std::function<void(bool)> on_result) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (stop_ || probes_.count(name) > 0) return;
  probes_[name] = std::async(std::launch::async, [this, name, on_result = std::move(on_result)] {
    absl::Time since = absl::Now();
    const bool answers = tunnel_->Reach(name, [&] {
      if (!tunnel_->status().ok()) since = absl::Now();
      return !stop_ && absl::Now() - since < timeout_;
    });
    if (!stop_) on_result(!answers);
  });
}

void RelayFailureDetector::Stop() {
  const std::lock_guard<std::mutex> lock(mutex_);
  stop_ = true;
  probes_.clear();  // joins the probes
}

}  // namespace starling
