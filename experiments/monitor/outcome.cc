#include "experiments/monitor/outcome.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {

bool Outcome::Diverges(int worker, int64_t step, double loss) {
  if (std::isfinite(loss) || divergence_) return false;
  divergence_ = Divergence{worker, step, loss};
  return true;
}

void Outcome::AddReport(int worker, const StepReport& report) {
  bytes_sent_[worker] = carried_bytes_[worker] + report.bytes_sent;
  times_.AddStep(worker, report.phase_seconds, report.sits_out);
}

void Outcome::CarryOver(int worker) {
  carried_bytes_[worker] = bytes_sent_[worker];
  times_.CarryOver(worker);
}

void Outcome::EndStep(double loss, double seconds, int64_t steps) {
  for (int64_t step = 0; step < steps; ++step) {
    times_.EndStep(seconds);
    step_loss_.push_back(loss);
  }
  steps_ += steps;
  if (!validations_.empty() && validations_.back().step == steps_) {
    validations_.back().bytes_sent = bytes_sent();
  }
}

void Outcome::AddValidation(int64_t step, double seconds, const Evaluation& evaluation) {
  // No worker reports a later step before the validation is over. Should reports be missing,
  // EndStep corrects the bytes.
  validations_.push_back({step, evaluation.loss, evaluation.score(), seconds, bytes_sent()});
}

double Outcome::last_loss() const {
  const auto last = std::find_if(step_loss_.rbegin(), step_loss_.rend(),
                                 [](double loss) { return !std::isnan(loss); });
  return last == step_loss_.rend() ? NAN : *last;
}

int64_t Outcome::bytes_sent() const {
  return std::accumulate(bytes_sent_.begin(), bytes_sent_.end(), int64_t{0});
}

RunResult Outcome::Result(std::optional<StopReason> stop) const {
  RunResult result;
  result.status = RunStatus::kDone;
  if (divergence_) {
    result.status = RunStatus::kDiverged;
    result.message = absl::StrCat(
        "the loss of worker ", divergence_->worker, " became ",
        std::isnan(divergence_->loss) ? "NaN" : "infinite", " in step ", divergence_->step,
        "; a smaller learning rate, warm-up or gradient clipping may help");
  } else if (stop == StopReason::kRequested && steps_ < planned_steps_) {
    result.status = RunStatus::kInterrupted;
    result.message =
        absl::StrCat("stopped on request after ", steps_, " of ", planned_steps_, " steps");
  } else if ((stop == StopReason::kNextEra || stop == StopReason::kSiteLeaves) &&
             steps_ < planned_steps_) {
    result.status = RunStatus::kInterrupted;
    result.goes_on = true;
    result.message =
        absl::StrCat("stopped after ", steps_, " of ", planned_steps_, " steps to let a ",
                     stop == StopReason::kNextEra ? "worker in" : "site leave");
  }
  result.steps = steps_;
  result.consensus_distance = consensus_distance_;
  result.bytes_sent = bytes_sent();
  result.overhead = overhead_;
  result.validations = validations_;
  result.time = times_.Split();
  const auto last = std::min(static_cast<int64_t>(step_loss_.size()), steps_per_epoch_);
  double sum = 0, losses = 0;
  for (auto loss = step_loss_.end() - last; loss != step_loss_.end(); ++loss) {
    if (std::isnan(*loss) && !divergence_) continue;  // a step without a loss
    sum += *loss;
    ++losses;
  }
  result.train_loss = sum / losses;  // NaN if there is none
  return result;
}

absl::Status Outcome::VisitState(bool needs_validations, StateVisitor* visitor) {
  // Earlier losses are not needed again, and would make the checkpoints of a long run large.
  const auto size = static_cast<int64_t>(step_loss_.size());
  step_loss_.erase(step_loss_.begin(),
                   step_loss_.begin() + std::max<int64_t>(0, size - steps_per_epoch_));
  RETURN_IF_ERROR(visitor->Visit("steps", AsBuffer(absl::MakeSpan(&steps_, 1))));
  RETURN_IF_ERROR(VisitVector("step_loss", &step_loss_, visitor));
  RETURN_IF_ERROR(times_.VisitState(visitor));
  RETURN_IF_ERROR(visitor->Visit("bytes_sent", AsBuffer(absl::MakeSpan(bytes_sent_))));
  RETURN_IF_ERROR(
      visitor->Visit("consensus_distance", AsBuffer(absl::MakeSpan(&consensus_distance_, 1))));
  // Formats 1 and 2 lack these.
  for (const auto& [name, counts] :
       {std::pair("carried_bytes", absl::MakeSpan(carried_bytes_)),
        {"measurement_bytes", absl::MakeSpan(&overhead_.measurement, 1)},
        {"checkpoint_bytes", absl::MakeSpan(&overhead_.checkpoints, 1)},
        {"control_bytes", absl::MakeSpan(&overhead_.control, 1)}}) {
    const absl::Status visited = visitor->Visit(name, AsBuffer(counts));
    if (!absl::IsDataLoss(visited)) RETURN_IF_ERROR(visited);
  }
  const absl::Status status = VisitVector("validations", &validations_, visitor);
  if (!absl::IsDataLoss(status)) return status;
  if (!needs_validations) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "it was written before runs had targets, so nobody knows whether this one has reached its "
      "target; resume without train.target_loss, target_accuracy and target_mrr");
}

}  // namespace starling
