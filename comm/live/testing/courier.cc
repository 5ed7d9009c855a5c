#include "comm/live/testing/courier.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "core/random/random.h"

namespace starling {

Courier::~Courier() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stops_ = true;
  }
  posted_.notify_one();
  thread_.join();
}

void Courier::Carry(const void* from, const void* to, std::function<void()> deliver) {
  const std::lock_guard<std::mutex> lock(mutex_);
  parcels_.push_back({from, to, std::move(deliver)});
  posted_.notify_one();
}

void Courier::Run(uint64_t seed) {
  Random random(StreamKey(seed, Purpose::kTest, 0, 0));
  while (true) {
    std::unique_lock<std::mutex> lock(mutex_);
    posted_.wait(lock, [this] { return stops_ || !parcels_.empty(); });
    if (stops_) return;
    const Parcel& drawn = parcels_[random.Below(static_cast<int64_t>(parcels_.size()))];
    const auto first = absl::c_find_if(
        parcels_, [&](const Parcel& one) { return one.from == drawn.from && one.to == drawn.to; });
    const std::function<void()> deliver = std::move(first->deliver);
    parcels_.erase(first);
    lock.unlock();
    deliver();
  }
}

}  // namespace starling
