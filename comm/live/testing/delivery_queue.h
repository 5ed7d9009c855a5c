// Simulated asynchronous message delivery for tests.
#ifndef COMM_LIVE_TESTING_DELIVERY_QUEUE_H_
#define COMM_LIVE_TESTING_DELIVERY_QUEUE_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace starling {

// Runs deliveries on a background thread: in FIFO order for each sender and receiver, and otherwise
// in an order that the seed shuffles.
class DeliveryQueue {
 public:
  explicit DeliveryQueue(uint64_t seed) : thread_([this, seed] { Run(seed); }) {}
  ~DeliveryQueue();

  void Post(const void* from, const void* to, std::function<void()> deliver);

 private:
  // A message in transit.
  struct Delivery {
    const void* from;
    const void* to;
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
