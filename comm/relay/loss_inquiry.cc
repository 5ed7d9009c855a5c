#include "comm/relay/loss_inquiry.h"

#include <utility>

#include "absl/time/clock.h"

namespace starling {

void LossInquiry::Begin(const std::string& name, std::function<void(bool)> verdict) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (stop_ || inquiries_.count(name) > 0) return;
  inquiries_[name] = std::async(std::launch::async, [this, name, verdict = std::move(verdict)] {
    absl::Time since = absl::Now();
    const bool answers = tunnel_->Reach(name, [&] {
      if (!tunnel_->status().ok()) since = absl::Now();
      return !stop_ && absl::Now() - since < patience_;
    });
    if (!stop_) verdict(!answers);
  });
}

void LossInquiry::Stop() {
  const std::lock_guard<std::mutex> lock(mutex_);
  stop_ = true;
  inquiries_.clear();  // waits
}

}  // namespace starling
