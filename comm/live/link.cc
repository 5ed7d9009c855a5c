#include "comm/live/link.h"

#include <algorithm>
#include <utility>

#include "core/clock.h"

namespace starling {

void LiveLink::Close() {
  CloseConnections();
  WakeWaiters();
}

void LiveLink::WakeWaiters() {
  const std::lock_guard<std::mutex> lock(mutex_);
  ++wakeups_;
  wakeup_.notify_all();
}

std::unique_ptr<Work> LiveLink::Start(absl::Span<const Send> sends,
                                      absl::Span<const Receive> receives, ExchangeOptions options) {
  options.completed = [this, then = std::move(options.completed)] {
    if (then) then();
    WakeWaiters();
  };
  return Post(std::make_shared<Exchanging>(process_, sends, receives, options));
}

bool LiveLink::AwaitBriefly(const std::function<bool()>& is_done) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(25);
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    const int64_t wakeups = wakeups_;
    lock.unlock();
    if (is_done()) return true;
    lock.lock();
    if (!wakeup_.wait_until(lock, end, [&] { return wakeups_ != wakeups; })) return false;
  }
}

absl::Duration LiveLink::QuietSince(std::chrono::steady_clock::time_point begin,
                                    bool counts_heartbeats) {
  const auto last = counts_heartbeats ? mailbox()->progress() : last_transfer();
  return absl::FromChrono(std::chrono::steady_clock::now() - std::max(begin, last));
}

LinkCommunicator::LinkCommunicator(std::shared_ptr<LiveLink> link, int workers_per_node)
    : Communicator(link->process(), link->processes(), workers_per_node, &WallClock()),
      link_(std::move(link)) {}

}  // namespace starling
