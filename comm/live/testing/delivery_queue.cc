#include "comm/live/testing/delivery_queue.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "core/random/random.h"

namespace starling {

DeliveryQueue::~DeliveryQueue() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stops_ = true;
  }
  posted_.notify_one();
  thread_.join();
}

void DeliveryQueue::Post(const void* from, const void* to, std::function<void()> deliver) {
  const std::lock_guard<std::mutex> lock(mutex_);
  deliveries_.push_back({from, to, std::move(deliver)});
  posted_.notify_one();
}

void DeliveryQueue::Run(uint64_t seed) {
  Random random(StreamKey(seed, Purpose::kTest, 0, 0));
  while (true) {
    std::unique_lock<std::mutex> lock(mutex_);
    posted_.wait(lock, [this] { return stops_ || !deliveries_.empty(); });
    if (stops_) return;
    const Delivery& drawn = deliveries_[random.Below(static_cast<int64_t>(deliveries_.size()))];
    const auto first = absl::c_find_if(deliveries_, [&](const Delivery& one) {
      return one.from == drawn.from && one.to == drawn.to;
    });
    const std::function<void()> deliver = std::move(first->deliver);
    deliveries_.erase(first);
    lock.unlock();
    deliver();
  }
}

}  // namespace starling
