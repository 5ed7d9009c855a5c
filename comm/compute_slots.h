// Shares the cores of a process between the workers that compute in it.
#ifndef COMM_COMPUTE_SLOTS_H_
#define COMM_COMPUTE_SLOTS_H_

#include <pthread.h>
#include <sched.h>

#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>

namespace starling {

// At most `slots` workers compute at a time. A worker that waits for others gives its slot back, so
// any number of workers can run on any number of cores. Who waits longest gets the next slot.
class ComputeSlots {
 public:
  // Where one thread waits for a slot. Only ComputeSlots uses the members.
  struct Waiter {
    std::condition_variable turn;
    bool has_slot = false;
    bool parked = false;  // neither has a slot nor waits for one
    bool called = false;  // Unpark came while it was not parked
    pthread_t thread{};
    cpu_set_t cpus{};        // that the thread may use
    bool is_pinned = false;  // to one of them, until it runs
  };

  explicit ComputeSlots(int slots) : slots_(slots), free_(slots) {}
  ~ComputeSlots();
  void Acquire();
  void Release();

  // Returns those of which the calling thread has one, or null.
  static ComputeSlots* OfThisThread();

  // Hands the slot of the calling thread to the worker that waits longest for one, and waits for
  // the next. Returns at once if nobody waits, or if the thread has no slot.
  static void LetOthers();

  // Gives the slot back until Unpark or `deadline`, and returns with a slot. The thread wakes once,
  // where Release, a wait of its own and Acquire would wake it twice. Returns at once if Unpark has
  // come first, so callers check their condition in a loop.
  void Park(Waiter* waiter, std::chrono::steady_clock::time_point deadline);
  void Unpark(Waiter* waiter);

  // As Park, but ends without Unpark once no worker has had a slot for a moment, so that all seem
  // to wait for each other. It then returns true, in one waiter at a time.
  bool ParkUntilAllWait(Waiter* waiter);

 private:
  // These are called with mutex_ held.
  void GiveBack();
  void Admit(Waiter* parked);
  void Await(std::unique_lock<std::mutex>* lock);
  // To the one who waits longest. With `with_cpu` the caller is about to sleep.
  void HandOver(bool with_cpu);

  std::mutex mutex_;
  std::deque<Waiter*> waiting_;  // if anybody waits, no slot is free
  const int slots_;
  int free_;
  std::chrono::steady_clock::time_point all_free_since_;
};

}  // namespace starling

#endif  // COMM_COMPUTE_SLOTS_H_
