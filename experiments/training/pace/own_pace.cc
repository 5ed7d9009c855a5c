#include "experiments/training/pace/own_pace.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/compute_slots.h"
#include "core/buffer.h"
#include "core/status.h"
#include "experiments/record/lap_log.h"

namespace starling {
namespace {

// By how much sums of times may be wrong, in seconds.
constexpr double kRounding = 1e-6;

// Returns the first position after `step` at which the run ends or plays a fault.
int64_t NextEvent(const MixingPlan& plan, int64_t step, int64_t end) {
  int64_t next = end;
  const auto consider = [&](int64_t event) {
    if (event > step) next = std::min(next, event);
  };
  for (const Era& era : plan.eras) consider(era.begin);
  for (const Faults::Pause& pause : plan.config.faults().pause()) consider(pause.at_step());
  return next;
}

}  // namespace

LapScript RecordedLaps(const Laps* laps, int rank) {
  return [laps, rank](int64_t position, int64_t /*most*/) -> absl::StatusOr<int64_t> {
    const auto lap = laps->find(position);
    if (lap != laps->end()) return lap->second[rank];
    return absl::FailedPreconditionError(absl::StrCat(
        kLapFile, " of the run that is repeated has no synchronization interval from step ",
        position, " on; --from_step=N replays what comes after its checkpoint of step N"));
  };
}

absl::Status OwnPace::BeginLap(int64_t step, int64_t end) {
  begin_ = step;
  if (ChangesAt(plan_->eras, step)) RETURN_IF_ERROR(AgreeAfterChange());
  made_ = 0;
  step_seconds_ = 0;
  most_ = NextEvent(*plan_, step, end) - step;
  began_seconds_ = comm_->clock().NowSeconds();
  if (script_) {
    ASSIGN_OR_RETURN(recorded_, script_(step, most_));
  }
  return absl::OkStatus();
}

absl::Status OwnPace::AgreeAfterChange() {
  // Who returns goes on at the position of the run, and learns the rest from those who were there.
  if (!EraOf(plan_->eras, begin_ - 1).membership.alive[comm_->rank()]) {
    own_steps_ = begin_;
    laps_ = 0;
    rest_ = 0;
  }
  ASSIGN_OR_RETURN(const auto laps, collectives_->Gather(static_cast<double>(laps_)));
  ASSIGN_OR_RETURN(const auto rests, collectives_->Gather(rest_));
  laps_ = static_cast<int64_t>(*std::max_element(laps.begin(), laps.end()));
  rest_ = *std::max_element(rests.begin(), rests.end());
  return absl::OkStatus();
}

bool OwnPace::IsLast() {
  if (recorded_) return made_ + 1 >= *recorded_;
  if (made_ + 1 >= most_) monitor_.end_lap(begin_);
  if (monitor_.lap_ends(begin_)) return true;
  const double end = comm_->clock().NowSeconds() + step_seconds_;
  return end >= began_seconds_ + plan_->config.train().sync_seconds() - kRounding;
}

StepInfo OwnPace::Next(double lr) {
  // Where workers share cores, the others must have their turn before this lap is over.
  ComputeSlots::LetOthers();
  // No step is told of the next one's round, because nobody knows yet whether that one will mix.
  constexpr int64_t kNoNextStep = 0;
  StepInfo info = StepInfoOf(*plan_, begin_ + made_, kNoNextStep, lr);
  info.step = own_steps_;
  info.ends_lap = IsLast();
  if (plan_->facts.never_waits) {
    const StepInfo own = StepInfoOf(*plan_, own_steps_, kNoNextStep, lr);
    info.mixes = own.mixes;
    info.round = own.round;
  } else {
    info.mixes = info.ends_lap;
    info.round = laps_ * plan_->config.mixing().rounds();
  }
  ++made_;
  ++own_steps_;
  return info;
}

absl::Status OwnPace::Report(const StepInfo& info, const StepReport& report) {
  step_seconds_ = report.seconds - report.phase_seconds[static_cast<int>(Phase::kWait)];
  if (!std::isfinite(report.loss)) monitor_.end_lap(begin_);
  if (!report_ || std::isfinite(report_->loss)) reported_step_ = info.step;
  if (report_) {
    report_->Add(report);
  } else {
    report_ = report;
  }
  if (!info.ends_lap) return absl::OkStatus();
  StepReport whole = *std::exchange(report_, std::nullopt);
  const double seconds = comm_->clock().NowSeconds() - began_seconds_ + waited_;
  whole.phase_seconds[static_cast<int>(Phase::kWait)] += seconds - whole.seconds;
  whole.seconds = seconds;
  return monitor_.report(comm_->rank(), reported_step_, whole);
}

absl::StatusOr<int64_t> OwnPace::EndLap() {
  auto steps = static_cast<double>(made_);
  const double begin = comm_->clock().NowSeconds();
  RETURN_IF_ERROR(collectives_->Sum(AsBuffer(absl::MakeSpan(&steps, 1))));
  waited_ = comm_->clock().NowSeconds() - begin;
  ++laps_;
  const auto workers = static_cast<int64_t>(collectives_->members().size());
  return begin_ + Advance(static_cast<int64_t>(steps), workers, &rest_);
}

absl::Status OwnPace::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(visitor->Visit("own_pace/steps", AsBuffer(absl::MakeSpan(&own_steps_, 1))));
  RETURN_IF_ERROR(visitor->Visit("own_pace/laps", AsBuffer(absl::MakeSpan(&laps_, 1))));
  return visitor->Visit("own_pace/rest", AsBuffer(absl::MakeSpan(&rest_, 1)));
}

}  // namespace starling
