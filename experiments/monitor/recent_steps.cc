#include "experiments/monitor/recent_steps.h"

#include <utility>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {

void RecentSteps::Window::Add(const StepMeans& step, double weight, int64_t count) {
  if (step.has_loss) {
    sum.loss += weight * step.loss;
  } else {
    steps_without_loss += count;
  }
  sum.seconds += weight * step.seconds;
  sum.lr = step.lr;
  sum.workers += weight * step.workers;
  for (int phase = 0; phase < kPhases; ++phase) {
    sum.phase_seconds[phase] += weight * step.phase_seconds[phase];
  }
  steps += count;
}

StepMeans RecentSteps::Window::Mean() const {
  StepMeans mean = sum;
  const auto count = static_cast<double>(steps);
  mean.has_loss = steps > steps_without_loss;
  if (mean.has_loss) mean.loss /= static_cast<double>(steps - steps_without_loss);
  for (double* total : {&mean.seconds, &mean.workers}) *total /= count;
  for (double& total : mean.phase_seconds) total /= count;
  return mean;
}

absl::Status RecentSteps::Window::VisitState(StateVisitor* visitor) {
  for (auto [name, number] : {std::pair("loss", &sum.loss),
                              {"seconds", &sum.seconds},
                              {"lr", &sum.lr},
                              {"alive", &sum.workers}}) {
    RETURN_IF_ERROR(visitor->Visit(name, AsBuffer(absl::MakeSpan(number, 1))));
  }
  RETURN_IF_ERROR(visitor->Visit("phase_seconds", AsBuffer(absl::MakeSpan(sum.phase_seconds))));
  RETURN_IF_ERROR(visitor->Visit("steps", AsBuffer(absl::MakeSpan(&steps, 1))));
  const absl::Status status =
      visitor->Visit("steps_without_loss", AsBuffer(absl::MakeSpan(&steps_without_loss, 1)));
  return absl::IsDataLoss(status) ? absl::OkStatus() : status;  // Formats 1 to 3 lack it.
}

void RecentSteps::Add(const StepMeans& mean, int64_t steps) {
  window_.Add(mean, static_cast<double>(steps), steps);
}

StepMeans RecentSteps::Shown() const {
  Window both = last_window_;
  both.Add(window_.sum, 1, window_.steps);
  both.steps_without_loss += window_.steps_without_loss;
  return both.Mean();
}

StepMeans RecentSteps::EndWindow() {
  last_window_ = std::exchange(window_, Window());
  return last_window_.Mean();
}

absl::Status RecentSteps::VisitState(StateVisitor* visitor) {
  PrefixVisitor window("window/", visitor), last_window("last_window/", visitor);
  RETURN_IF_ERROR(window_.VisitState(&window));
  return last_window_.VisitState(&last_window);
}

}  // namespace starling
