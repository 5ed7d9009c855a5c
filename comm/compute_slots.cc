#include "comm/compute_slots.h"

#include <utility>

namespace starling {
namespace {

thread_local ComputeSlots* slots_of_thread = nullptr;  // null while the thread has no slot

// The kernel would wake the next worker on an idle core, whose caches and branch predictors are
// cold. So it is pinned to the core that becomes free, and released as soon as it runs there.
class AnyCpuAfterWaiting {
 public:
  explicit AnyCpuAfterWaiting(ComputeSlots::Waiter* waiter) : waiter_(waiter) {
    waiter->thread = pthread_self();
    if (sched_getaffinity(0, sizeof(waiter->cpus), &waiter->cpus) != 0) CPU_ZERO(&waiter->cpus);
  }
  ~AnyCpuAfterWaiting() {
    if (!std::exchange(waiter_->is_pinned, false)) return;
    sched_setaffinity(0, sizeof(waiter_->cpus), &waiter_->cpus);
  }

 private:
  ComputeSlots::Waiter* const waiter_;
};

void PinToThisCpu(ComputeSlots::Waiter* waiter) {
  const int cpu = sched_getcpu();
  if (cpu < 0 || cpu >= CPU_SETSIZE || !CPU_ISSET(cpu, &waiter->cpus)) return;
  cpu_set_t one;
  CPU_ZERO(&one);
  CPU_SET(cpu, &one);
  waiter->is_pinned = pthread_setaffinity_np(waiter->thread, sizeof(one), &one) == 0;
}

}  // namespace

ComputeSlots::~ComputeSlots() {
  if (slots_of_thread == this) slots_of_thread = nullptr;
}

ComputeSlots* ComputeSlots::OfThisThread() { return slots_of_thread; }

void ComputeSlots::Acquire() {
  std::unique_lock<std::mutex> lock(mutex_);
  if (free_ > 0) {
    --free_;
  } else {
    Await(&lock);
  }
  slots_of_thread = this;
}

void ComputeSlots::Release() {
  std::lock_guard<std::mutex> lock(mutex_);
  slots_of_thread = nullptr;
  GiveBack();
}

void ComputeSlots::Park(Waiter* waiter, std::chrono::steady_clock::time_point deadline) {
  std::unique_lock<std::mutex> lock(mutex_);
  if (std::exchange(waiter->called, false)) return;
  const AnyCpuAfterWaiting unpins(waiter);
  waiter->has_slot = false;
  waiter->parked = true;
  GiveBack();
  const auto has_slot = [waiter] { return waiter->has_slot; };
  if (deadline != std::chrono::steady_clock::time_point::max()) {
    waiter->turn.wait_until(lock, deadline, has_slot);
    if (waiter->parked) Admit(waiter);
  }
  waiter->turn.wait(lock, has_slot);
}

bool ComputeSlots::ParkUntilAllWait(Waiter* waiter) {
  // A worker whose message has arrived needs some time to wake up and ask for a slot.
  constexpr std::chrono::milliseconds kMoment(2);
  std::unique_lock<std::mutex> lock(mutex_);
  if (std::exchange(waiter->called, false)) return false;
  const AnyCpuAfterWaiting unpins(waiter);
  waiter->has_slot = false;
  waiter->parked = true;
  GiveBack();
  const auto has_slot = [waiter] { return waiter->has_slot; };
  while (!waiter->turn.wait_for(lock, kMoment, has_slot) && waiter->parked) {
    if (free_ < slots_ || std::chrono::steady_clock::now() < all_free_since_ + kMoment) continue;
    Admit(waiter);
    return true;
  }
  waiter->turn.wait(lock, has_slot);
  return false;
}

void ComputeSlots::Unpark(Waiter* waiter) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (waiter->parked) {
    Admit(waiter);
  } else {
    waiter->called = true;
  }
}

void ComputeSlots::GiveBack() {
  if (waiting_.empty()) {
    if (++free_ == slots_) all_free_since_ = std::chrono::steady_clock::now();
  } else {
    HandOver(/*with_cpu=*/true);
  }
}

void ComputeSlots::Admit(Waiter* parked) {
  parked->parked = false;
  waiting_.push_back(parked);
  if (free_ == 0) return;
  --free_;
  HandOver(/*with_cpu=*/false);
}

void ComputeSlots::LetOthers() {
  ComputeSlots* const slots = slots_of_thread;
  if (slots == nullptr) return;
  std::unique_lock<std::mutex> lock(slots->mutex_);
  if (slots->waiting_.empty()) return;
  slots->HandOver(/*with_cpu=*/true);
  slots->Await(&lock);
}

void ComputeSlots::Await(std::unique_lock<std::mutex>* lock) {
  Waiter waiter;
  const AnyCpuAfterWaiting unpins(&waiter);
  waiting_.push_back(&waiter);
  waiter.turn.wait(*lock, [&] { return waiter.has_slot; });
}

void ComputeSlots::HandOver(bool with_cpu) {
  Waiter* const next = waiting_.front();
  waiting_.pop_front();
  if (with_cpu) PinToThisCpu(next);
  next->has_slot = true;
  next->turn.notify_one();
}

}  // namespace starling
