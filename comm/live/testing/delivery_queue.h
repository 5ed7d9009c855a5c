// Delivers on a thread of its own, as a network does: in order between two ends, and otherwise in
// an order that the seed shuffles.
#ifndef COMM_LIVE_TESTING_DELIVERY_QUEUE_H_
#define COMM_LIVE_TESTING_DELIVERY_QUEUE_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace starling {

class DeliveryQueue {
 public:
  explicit DeliveryQueue(uint64_t seed) : thread_([this, seed] { Run(seed); }) {}
  ~DeliveryQueue();

  void Post(const void* from, const void* to, std::function<void()> deliver);

 private:
  struct Delivery {
    const void *from, *to;
    std::function<void()> deliver;
  };

  void Run(uint64_t seed);

  std::mutex mutex_;
  std::condition_variable posted_;
  std::vector<Delivery> deliveries_;
  bool stops_ = false;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_DELIVERY_QUEUE_H_
