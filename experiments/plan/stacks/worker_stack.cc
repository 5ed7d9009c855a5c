#include "experiments/plan/stacks/worker_stack.h"

#include <chrono>
#include <optional>
#include <utility>

#include "absl/memory/memory.h"
#include "core/device/arena.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<std::unique_ptr<WorkerStack>> WorkerStack::Create(int workers, int64_t elements,
                                                                 DType type, Place place,
                                                                 ComputePool* pool) {
  auto stack = absl::WrapUnique(new WorkerStack(workers, elements, pool));
  ASSIGN_OR_RETURN(stack->x_, MakeArena(workers * elements, type, place));
  ASSIGN_OR_RETURN(stack->g_, MakeArena(workers * elements, type, place));
  ASSIGN_OR_RETURN(stack->losses_, MakeArena(workers, type, place));
  if (place != Place::kDevice) return stack;
  stack->card_ = LinkedDevice()->CurrentCard();
  ASSIGN_OR_RETURN(stack->queue_, OwnedQueue::New());
  return stack;
}

void WorkerStack::Begin(int index, Model* model, const Batch* batch, uint64_t stream) {
  const std::lock_guard<std::mutex> lock(mutex_);
  Seat& seat = seats_[index];
  seat.state = Seat::State::kWaiting;
  seat.worker = {model, batch, stream, {}};
  seat.slots = ComputeSlots::OfThisThread();
  if (queue_.get() != nullptr) seat.ready = QueuePoint::After(CurrentQueue());
  if (waiting_++ == 0) watcher_ = index;
  if (waiting_ == seats_.size()) Launch(index);
}

absl::StatusOr<Forwarded> WorkerStack::End(int index) {
  std::unique_lock<std::mutex> lock(mutex_);
  Seat& seat = seats_[index];
  bool others_may_come = seat.slots != nullptr;
  while (seat.state != Seat::State::kIdle) {
    if (launcher_ < 0 && !others_may_come) Launch(index);
    const bool computes = seat.slots == nullptr || launcher_ == index;
    const bool watches = watcher_ == index;
    const std::shared_future<void> computed = computed_;
    lock.unlock();
    if (computes) {
      computed.get();
    } else if (watches) {
      others_may_come = !seat.slots->ParkUntilAllWait(&seat.waiter);
    } else {
      seat.slots->Park(&seat.waiter, std::chrono::steady_clock::time_point::max());
    }
    lock.lock();
  }
  RETURN_IF_ERROR(seat.status);
  if (seat.done != nullptr) seat.done->HoldBack(CurrentQueue());
  seat.worker.forwarded.values = losses_.buffer().Slice(index, 1);
  return seat.worker.forwarded;
}

void WorkerStack::Launch(int index) {
  for (size_t i = 0; i < seats_.size(); ++i) {
    Seat& seat = seats_[i];
    const bool takes_part = seat.state == Seat::State::kWaiting;
    pass_[i] = takes_part ? seat.worker : StackedWorker();
    if (!takes_part) continue;
    seat.state = Seat::State::kComputing;
    seat.ready.HoldBack(queue_.get());
  }
  waiting_ = 0;
  watcher_ = -1;
  launcher_ = index;
  computed_ = pool_->Start(std::packaged_task<void()>([this] {
    std::shared_ptr<const QueuePoint> done;
    const absl::Status status = Compute(&done);
    Deliver(status, done);
  }));
}

absl::Status WorkerStack::Compute(std::shared_ptr<const QueuePoint>* done) {
  const bool on_gpu = queue_.get() != nullptr;
  if (on_gpu) RETURN_IF_ERROR(LinkedDevice()->UseCard(card_));
  const QueueScope scope(queue_.get());
  // Always the first, so that the same module computes for as long as all workers take part.
  auto first = pass_.begin();
  while (first->model == nullptr) ++first;
  absl::Status status = first->model->StackedPass(absl::MakeSpan(pass_),
                                                  {x_.buffer(), g_.buffer(), losses_.buffer()});
  if (on_gpu) *done = std::make_shared<const QueuePoint>(QueuePoint::After(queue_.get()));
  return status;
}

void WorkerStack::Deliver(const absl::Status& status,
                          const std::shared_ptr<const QueuePoint>& done) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (size_t i = 0; i < seats_.size(); ++i) {
    Seat& seat = seats_[i];
    if (seat.state != Seat::State::kComputing) continue;
    seat.state = Seat::State::kIdle;
    seat.worker.forwarded = pass_[i].forwarded;
    seat.status = status;
    seat.done = done;
    if (seat.slots != nullptr && static_cast<int>(i) != launcher_) seat.slots->Unpark(&seat.waiter);
  }
  launcher_ = -1;
}

}  // namespace starling
