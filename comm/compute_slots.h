// Shares the cores of a process between the workers that compute in it.
#ifndef COMM_COMPUTE_SLOTS_H_
#define COMM_COMPUTE_SLOTS_H_

#include <condition_variable>
#include <deque>
#include <mutex>

namespace starling {
// The trainer links this class, and backends copied from 4f9cbba's `threads` define their own.
inline namespace scheduling {

// At most `slots` workers compute at a time. A worker that waits for others gives its slot back, so
// any number of workers can run on any number of cores. Who waits longest gets the next slot.
class ComputeSlots {
 public:
  explicit ComputeSlots(int slots) : free_(slots) {}
  ~ComputeSlots();
  void Acquire();
  void Release();

  // Hands the slot of the calling thread to the worker that waits longest for one, and waits for
  // the next. Returns at once if nobody waits, or if the thread has no slot.
  static void LetOthers();

 private:
  struct Waiter {
    std::condition_variable turn;
    bool has_slot = false;
  };

  // Both are called with mutex_ held.
  void Await(std::unique_lock<std::mutex>* lock);
  void HandOver();  // to the one who waits longest

  std::mutex mutex_;
  std::deque<Waiter*> waiting_;  // if anybody waits, no slot is free
  int free_;
};

}  // namespace scheduling
}  // namespace starling

#endif  // COMM_COMPUTE_SLOTS_H_
