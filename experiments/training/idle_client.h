// Lets a worker sleep through the rounds for which it is not sampled, if all workers are threads.
//
// The first worker to end a round publishes the server's state, and wakes the next sample. All
// others wake only for what needs every worker: a measurement, a checkpoint or the end. Results and
// counted bytes are those of a run in which every worker makes every step.
#ifndef EXPERIMENTS_TRAINING_IDLE_CLIENT_H_
#define EXPERIMENTS_TRAINING_IDLE_CLIENT_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "experiments/plan/plan.h"
#include "optim/engine.h"
#include "optim/server_state.h"

namespace starling {

// One worker's part. A `step` is the number of steps that the run has made.
class IdleClient {
 public:
  // Returns null, on all workers alike, if the run needs every worker in every step. Nothing is
  // owned, and the engine's state is that after `step`.
  static absl::StatusOr<std::unique_ptr<IdleClient>> Create(const Plan* plan, Communicator* comm,
                                                            Engine* engine, int64_t step);

  bool IsSampled(int64_t step) const;

  // Returns the later step at which this worker is needed. Its x is then up to date.
  absl::StatusOr<int64_t> Sleep(int64_t step);

  // Brings the rest of its state up to date, by the steps that it has skipped in the current round.
  absl::Status CatchUp(int64_t step, absl::FunctionRef<absl::Status(int64_t)> make_step);

  // A sampled worker calls this after each step. FAILED_PRECONDITION if two workers' server states
  // differ.
  absl::Status AfterStep(int64_t step);

  // Wakes all workers. What they do at `step` must make each of them wait for all.
  void WakeAll(int64_t step);

  // Every worker calls this before it makes a step or sleeps. At the start and after WakeAll, the
  // sample waits here for worker 0, which records measurements and checkpoints as of that step.
  absl::Status Depart(int64_t step);

  // Ends all sleeping, now and later, with ABORTED.
  void Abort();

 private:
  struct Snapshot;
  struct Shared;

  IdleClient(const Plan* plan, Communicator* comm, RoundConditions* conditions,
             ServerState::Arrays state, Shared* shared, int64_t step)
      : plan_(plan),
        comm_(comm),
        conditions_(conditions),
        state_(std::move(state)),
        shared_(shared),
        made_(step),
        met_at_(step) {}

  // Returns with the lock once `is_called` holds, which it asks with the lock.
  absl::Status Park(const char* why, absl::FunctionRef<bool()> is_called,
                    std::unique_lock<std::mutex>* lock);
  absl::Status Compare(const Snapshot& snapshot) const;

  const Plan* const plan_;
  Communicator* const comm_;
  RoundConditions* const conditions_;
  const ServerState::Arrays state_;
  Shared* const shared_;
  int64_t made_;    // the step to which the engine's state belongs
  int64_t met_at_;  // the last one at which all workers were awake
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_IDLE_CLIENT_H_
