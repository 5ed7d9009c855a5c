#include "experiments/training/idle_client.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <mutex>
#include <string>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "comm/colocation.h"
#include "comm/compute_slots.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/round_conditions.h"

namespace starling {
namespace {

constexpr int kKeyOfIdleClients = -1;  // in the Colocation, where batched passes use ranks

// Returns whether a step involves the workers that are not sampled for a reason of the trainer's.
bool StepsNeedEveryWorker(const Plan& plan) {
  const Train& train = plan.config.train();
  return plan.eras.size() > 1 || plan.config.faults().pause_size() > 0 ||
         plan.config.faults().change_size() > 0 || train.digest_every_steps() > 0 ||
         train.autocast() == Train::F16;
}

}  // namespace

struct IdleClient::Snapshot {
  int64_t step = -1;
  int worker = 0;
  std::vector<Arena> arrays;
};

// Nobody ends a round, or passes a step that needs all workers, without those who were woken for
// it. So one snapshot and one call of each kind are enough.
struct IdleClient::Shared {
  explicit Shared(int workers) : sampled_at(workers, -1), waiters(workers) {}

  void WakeEach() {
    for (ComputeSlots::Waiter& waiter : waiters) slots->Unpark(&waiter);
  }

  ComputeSlots* const slots = ComputeSlots::OfThisThread();
  std::mutex mutex;  // guards the next six
  std::shared_ptr<const Snapshot> snapshot = std::make_shared<Snapshot>();
  bool is_compared = false;
  std::vector<int64_t> sampled_at;  // by rank, where the last round that has drawn it begins
  int64_t all_at = -1;
  int64_t recorded_at = -1;  // where worker 0 has last departed
  bool is_aborted = false;
  std::vector<ComputeSlots::Waiter> waiters;
};

absl::StatusOr<std::unique_ptr<IdleClient>> IdleClient::Create(const Plan* plan, Communicator* comm,
                                                               Engine* engine, int64_t step) {
  const int sampled = plan->conditions.sampled_workers;
  auto* const server = dynamic_cast<ServerState*>(engine->algorithm());
  const bool are_threads = comm->colocation() != nullptr && comm->simulation() == nullptr &&
                           comm->place() == Place::kHost && ComputeSlots::OfThisThread() != nullptr;
  if (sampled == 0 || sampled >= comm->size() || server == nullptr || !are_threads ||
      StepsNeedEveryWorker(*plan)) {
    return nullptr;
  }
  ServerState::Arrays state = server->server_state();
  if (state.empty()) return nullptr;
  const auto make = [comm]() -> absl::StatusOr<std::unique_ptr<Shared>> {
    return std::make_unique<Shared>(comm->size());
  };
  ASSIGN_OR_RETURN(Shared* const shared,
                   comm->colocation()->Shared<Shared>(kKeyOfIdleClients, make));
  engine->conditions()->LetUnsampledSleep();
  return absl::WrapUnique(
      new IdleClient(plan, comm, engine->conditions(), std::move(state), shared, step));
}

bool IdleClient::IsSampled(int64_t step) const {
  return conditions_->IsSampled(plan_->mixing_steps.MixingsBefore(step), comm_->rank());
}

absl::Status IdleClient::Park(const char* why, absl::FunctionRef<bool()> is_called,
                              std::unique_lock<std::mutex>* lock) {
  comm_->recorder().WaitBegins([why] { return why; });
  while (!is_called() && !shared_->is_aborted) {
    lock->unlock();
    shared_->slots->Park(&shared_->waiters[comm_->rank()],
                         std::chrono::steady_clock::time_point::max());
    lock->lock();
  }
  comm_->recorder().WaitEnds();
  return shared_->is_aborted ? absl::AbortedError("another worker has failed") : absl::OkStatus();
}

absl::StatusOr<int64_t> IdleClient::Sleep(int64_t step) {
  std::unique_lock<std::mutex> lock(shared_->mutex);
  const int64_t& sampled_at = shared_->sampled_at[comm_->rank()];
  const auto is_called = [&] { return std::max(sampled_at, shared_->all_at) > step; };
  RETURN_IF_ERROR(Park("a round in which it is sampled", is_called, &lock));
  step = sampled_at > step ? sampled_at : shared_->all_at;
  const std::shared_ptr<const Snapshot> snapshot = shared_->snapshot;
  lock.unlock();
  if (snapshot->step <= made_) return step;
  for (size_t i = 0; i < state_.size(); ++i) {
    ops::Copy(snapshot->arrays[i].buffer(), state_[i].second);
  }
  made_ = snapshot->step;
  return step;
}

absl::Status IdleClient::CatchUp(int64_t step, absl::FunctionRef<absl::Status(int64_t)> make_step) {
  for (; made_ < step; ++made_) RETURN_IF_ERROR(make_step(made_));
  return absl::OkStatus();
}

absl::Status IdleClient::AfterStep(int64_t step) {
  made_ = step;
  if (!plan_->mixing_steps.MixingIn(step - 1)) return absl::OkStatus();
  std::unique_lock<std::mutex> lock(shared_->mutex);
  if (shared_->snapshot->step >= step) {
    if (shared_->snapshot->step > step || std::exchange(shared_->is_compared, true)) {
      return absl::OkStatus();
    }
    const std::shared_ptr<const Snapshot> snapshot = shared_->snapshot;
    lock.unlock();
    return Compare(*snapshot);
  }
  // A new one in each round, because workers read the last one without the lock.
  auto snapshot = std::make_shared<Snapshot>(Snapshot{step, comm_->rank(), {}});
  for (const auto& [name, array] : state_) {
    ops::Copy(array, snapshot->arrays.emplace_back(array.count, array.type).buffer());
  }
  shared_->snapshot = std::move(snapshot);
  shared_->is_compared = false;
  for (const int rank : conditions_->Sampled(plan_->mixing_steps.MixingsBefore(step))) {
    shared_->sampled_at[rank] = step;
    shared_->slots->Unpark(&shared_->waiters[rank]);
  }
  return absl::OkStatus();
}

absl::Status IdleClient::Compare(const Snapshot& snapshot) const {
  for (size_t i = 0; i < state_.size(); ++i) {
    const auto& [name, array] = state_[i];
    if (std::memcmp(array.data, snapshot.arrays[i].buffer().data, array.bytes()) == 0) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "after step ", snapshot.step, ", \"", name, "\" differs from that of worker ",
        snapshot.worker, ", but the algorithm says that all workers share it; in Python, add a ",
        "client's own states to per_client_state, or set that to None"));
  }
  return absl::OkStatus();
}

absl::Status IdleClient::Depart(int64_t step) {
  if (step != met_at_) return absl::OkStatus();
  if (comm_->rank() != 0 && !IsSampled(step)) return absl::OkStatus();
  std::unique_lock<std::mutex> lock(shared_->mutex);
  const auto is_called = [&] { return shared_->recorded_at >= step; };
  if (comm_->rank() != 0) return Park("worker 0", is_called, &lock);
  shared_->recorded_at = step;
  for (const int rank : conditions_->Sampled(plan_->mixing_steps.MixingsBefore(step))) {
    shared_->slots->Unpark(&shared_->waiters[rank]);
  }
  return absl::OkStatus();
}

void IdleClient::WakeAll(int64_t step) {
  met_at_ = step;
  const std::lock_guard<std::mutex> lock(shared_->mutex);
  if (step <= shared_->all_at) return;
  shared_->all_at = step;
  shared_->WakeEach();
}

void IdleClient::Abort() {
  const std::lock_guard<std::mutex> lock(shared_->mutex);
  if (!std::exchange(shared_->is_aborted, true)) shared_->WakeEach();
}

}  // namespace starling
