// Collects the passes of some workers of one process, and computes them as one
// (train.workers_per_pass, Model::StackedPass).
//
// Each worker always has the same place, and a pass always computes all places. So its results do
// not depend on who else takes part, and timing decides only how much of a pass is wasted.
#ifndef EXPERIMENTS_PLAN_STACKS_WORKER_STACK_H_
#define EXPERIMENTS_PLAN_STACKS_WORKER_STACK_H_

#include <cstdint>
#include <future>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/compute_pool.h"
#include "comm/compute_slots.h"
#include "core/buffer.h"
#include "core/device/device.h"
#include "models/model.h"

namespace starling {

class WorkerStack {
 public:
  // For so many `workers` with `elements` parameters each. `pool` is not owned.
  static absl::StatusOr<std::unique_ptr<WorkerStack>> Create(int workers, int64_t elements,
                                                             DType type, Place place,
                                                             ComputePool* pool);

  // The vectors of the worker at `index`, to which its model must be bound in a pass.
  Buffer x(int index) const { return x_.buffer().Slice(index * elements_, elements_); }
  Buffer g(int index) const { return g_.buffer().Slice(index * elements_, elements_); }

  // Asks for both passes of a worker. Its model and batch must stay as they are until End.
  void Begin(int index, Model* model, const Batch* batch, uint64_t stream);

  // Returns once the gradient is in g(index). A thread with a compute slot waits for the others as
  // long as any worker of the process can go on. Another thread waits for nobody, because in a
  // simulation no other worker runs meanwhile.
  absl::StatusOr<Forwarded> End(int index);

 private:
  struct Seat {
    enum class State { kIdle, kWaiting, kComputing };
    State state = State::kIdle;
    StackedWorker worker;
    absl::Status status;
    QueuePoint ready;                        // when its batch and parameters are on the GPU
    std::shared_ptr<const QueuePoint> done;  // when its gradient is
    ComputeSlots* slots = nullptr;
    ComputeSlots::Waiter waiter;
  };

  WorkerStack(int workers, int64_t elements, ComputePool* pool)
      : elements_(elements), pool_(pool), seats_(workers), pass_(workers) {}

  void Launch(int index);  // with mutex_ held, and while no pass runs
  absl::Status Compute(std::shared_ptr<const QueuePoint>* done);
  void Deliver(const absl::Status& status, const std::shared_ptr<const QueuePoint>& done);

  const int64_t elements_;
  ComputePool* const pool_;
  int card_ = 0;
  OwnedQueue queue_;  // one for all passes, because LibTorch keeps memory for each CUDA stream
  Arena x_, g_, losses_;

  std::mutex mutex_;
  std::vector<Seat> seats_;
  size_t waiting_ = 0;
  int watcher_ = -1;   // the waiting worker that launches a pass if no other can come
  int launcher_ = -1;  // of the pass that runs, which has that worker's compute slot; else -1
  std::vector<StackedWorker> pass_;
  std::shared_future<void> computed_;
};

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_STACKS_WORKER_STACK_H_
