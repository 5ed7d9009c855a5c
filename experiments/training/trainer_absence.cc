// The part of a Trainer that lets workers leave the training and return to it (faults.leave).
#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "comm/streams.h"
#include "core/status.h"
#include "experiments/training/check_layouts.h"
#include "experiments/training/trainer.h"
#include "optim/membership.h"

namespace starling {

absl::Status Trainer::StartMembers() {
  const int64_t step = start_.step();
  const Membership& before = EraOf(plan_->eras, step - 1).membership;
  const Membership& after = EraOf(plan_->eras, step).membership;
  takes_part_ = after.alive[worker_.id];
  if (!takes_part_) return absl::OkStatus();
  collectives_.SetMembers(after.living());
  if (!plan_->replicas_differ()) RETURN_IF_ERROR(CheckLayouts(*worker_.layout, replicas()));
  const bool was_there = before.alive[worker_.id];
  // The algorithm has saved its state while it exchanged with those who were there before.
  if (was_there && before.epoch > 0) RETURN_IF_ERROR(parts_.algorithm->OnMembership(before));
  RETURN_IF_ERROR(checkpointer_->Restore(was_there));
  return ChangesAt(plan_->eras, step) ? ChangeMembers(before, after) : absl::OkStatus();
}

absl::Status Trainer::ChangeMembers(int64_t step) {
  // Before the run's first step StartMembers has done it.
  if (!ChangesAt(plan_->eras, step) || step == start_.step()) return absl::OkStatus();
  const Membership& before = EraOf(plan_->eras, step - 1).membership;
  const Membership& after = EraOf(plan_->eras, step).membership;
  for (int worker : after.living()) {
    if (!takes_part_ || before.alive[worker]) continue;
    RETURN_IF_ERROR(TellAway(worker, step, /*comes=*/true));
  }
  RETURN_IF_ERROR(ChangeMembers(before, after));
  takes_part_ = after.alive[worker_.id];
  if (takes_part_) collectives_.SetMembers(after.living());
  return absl::OkStatus();
}

absl::Status Trainer::ChangeMembers(const Membership& before, const Membership& after) {
  if (gradient_ != nullptr) RETURN_IF_ERROR(gradient_->Quiesce());
  return ChangeMembership(before, after, worker_, parts_.algorithm.get(), x_, g_,
                          [this](StateVisitor* visitor) -> absl::Status {
                            RETURN_IF_ERROR(parts_.model->VisitState(visitor));
                            return gradient_ == nullptr ? absl::OkStatus()
                                                        : gradient_->VisitState(visitor);
                          });
}

absl::StatusOr<int64_t> Trainer::AwaitReturn(int64_t step) {
  const int64_t return_step = ReturnOf(plan_->eras, worker_.id, step);
  if (return_step < 0) return -1;
  int64_t comes = 0;
  ExchangeOptions options;  // without a deadline, since nobody knows when the step comes
  options.traffic = Traffic::kMeasurement;
  // Who leads by then may have changed several times.
  const Receive receive{
      kAnyone, {kReturnStream, return_step, 0, 0}, AsBuffer(absl::MakeSpan(&comes, 1))};
  ASSIGN_OR_RETURN(auto work, comm_->Exchange({}, {receive}, options));
  RETURN_IF_ERROR(work->Wait());
  return comes ? return_step : -1;
}

absl::Status Trainer::TellAway(int worker, int64_t return_step, bool comes) {
  if (!collectives_.leads()) return absl::OkStatus();
  int64_t word = comes;
  ExchangeOptions options;
  options.traffic = Traffic::kMeasurement;
  options.deadline = worker_.mixing.deadline;
  const Send send{worker, {kReturnStream, return_step, 0, 0}, AsBuffer(absl::MakeSpan(&word, 1))};
  ASSIGN_OR_RETURN(auto work, comm_->Exchange({send}, {}, options));
  return work->Wait();
}

absl::Status Trainer::TellAllAway(int64_t step) {
  const std::vector<int>& there = collectives_.members();
  for (int worker = 0; worker < comm_->size(); ++worker) {
    if (std::binary_search(there.begin(), there.end(), worker)) continue;
    const int64_t return_step = ReturnOf(plan_->eras, worker, step);
    if (return_step >= 0) RETURN_IF_ERROR(TellAway(worker, return_step, /*comes=*/false));
  }
  return absl::OkStatus();
}

}  // namespace starling
