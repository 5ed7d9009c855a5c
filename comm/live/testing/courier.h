// Delivers on a thread of its own, as a network does: in order between two ends, and otherwise in
// an order that the seed shuffles.
#ifndef COMM_LIVE_TESTING_COURIER_H_
#define COMM_LIVE_TESTING_COURIER_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace starling {

class Courier {
 public:
  explicit Courier(uint64_t seed) : thread_([this, seed] { Run(seed); }) {}
  ~Courier();

  void Carry(const void* from, const void* to, std::function<void()> deliver);

 private:
  struct Parcel {
    const void *from, *to;
    std::function<void()> deliver;
  };

  void Run(uint64_t seed);

  std::mutex mutex_;
  std::condition_variable posted_;
  std::vector<Parcel> parcels_;
  bool stops_ = false;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_COURIER_H_
