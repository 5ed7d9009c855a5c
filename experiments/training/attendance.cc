#include "experiments/training/attendance.h"

#include <algorithm>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/backend_facts.h"
#include "comm/streams.h"
#include "core/status.h"
#include "experiments/training/peer_pickles.h"

namespace starling {

absl::Status Attendance::Join(int64_t step,
                              absl::FunctionRef<absl::Status(bool was_there)> restore) {
  first_step_ = step;
  const Membership& before = MembersIn(step - 1);
  present_ = MembersIn(step).alive[rank()];
  if (!present_) return absl::OkStatus();
  all_->SetMembers(MembersIn(step).living());
  const bool was_there = before.alive[rank()];
  if (was_there) RETURN_IF_ERROR(engine_->RestoreMembers(before));
  RETURN_IF_ERROR(restore(was_there));
  return ChangesAt(plan_->eras, step) ? Change(step) : absl::OkStatus();
}

absl::Status Attendance::Update(int64_t step) {
  // Join has made the change before the first step.
  if (!ChangesAt(plan_->eras, step) || step == first_step_) return absl::OkStatus();
  const Membership& after = MembersIn(step);
  for (const int worker : after.living()) {
    if (!present_ || MembersIn(step - 1).alive[worker]) continue;
    RETURN_IF_ERROR(Tell(worker, step, /*comes=*/true));
  }
  RETURN_IF_ERROR(Change(step));
  present_ = after.alive[rank()];
  if (present_) all_->SetMembers(after.living());
  return absl::OkStatus();
}

absl::Status Attendance::Change(int64_t step) {
  RETURN_IF_ERROR(source_->Quiesce());
  // Other backends have only the processes of one job.
  const bool has_peers = BackendFactsOf(plan_->config.backend()).fault_tolerant;
  return engine_->ChangeMembers(
      MembersIn(step - 1), MembersIn(step), [&](StateVisitor* visitor) -> absl::Status {
        PeerPickleMarker marker(visitor);
        RETURN_IF_ERROR(model_->VisitState(has_peers ? &marker : visitor));
        return source_->VisitState(visitor);
      });
}

absl::StatusOr<int64_t> Attendance::AwaitReturn(int64_t step) {
  const int64_t return_step = ReturnOf(plan_->eras, rank(), step);
  if (return_step < 0) return -1;
  int64_t comes = 0;
  ExchangeOptions options;  // without a deadline, since nobody knows when the step comes
  options.traffic = Traffic::kMeasurement;
  // Who leads by then may have changed several times.
  const Receive receive{
      kAnyone, {kReturnStream, return_step, 0, 0}, AsBuffer(absl::MakeSpan(&comes, 1))};
  ASSIGN_OR_RETURN(auto work, all_->comm()->Exchange({}, {receive}, options));
  RETURN_IF_ERROR(work->Wait());
  return comes != 0 ? return_step : -1;
}

absl::Status Attendance::Tell(int worker, int64_t return_step, bool comes) {
  if (!all_->leads()) return absl::OkStatus();
  int64_t word = comes ? 1 : 0;
  ExchangeOptions options;
  options.traffic = Traffic::kMeasurement;
  options.deadline = absl::Seconds(plan_->config.mixing().timeout_seconds());
  const Send send{worker, {kReturnStream, return_step, 0, 0}, AsBuffer(absl::MakeSpan(&word, 1))};
  ASSIGN_OR_RETURN(auto work, all_->comm()->Exchange({send}, {}, options));
  return work->Wait();
}

absl::Status Attendance::Dismiss(int64_t step) {
  const std::vector<int>& there = all_->members();
  for (int worker = 0; worker < all_->comm()->size(); ++worker) {
    if (std::binary_search(there.begin(), there.end(), worker)) continue;
    const int64_t return_step = ReturnOf(plan_->eras, worker, step);
    if (return_step >= 0) RETURN_IF_ERROR(Tell(worker, return_step, /*comes=*/false));
  }
  return absl::OkStatus();
}

}  // namespace starling
