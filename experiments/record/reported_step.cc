#include "experiments/record/reported_step.h"

#include <cmath>

namespace starling {

void StepReport::Add(const StepReport& next) {
  targets += next.targets;
  // A loss that is not finite stays as it is.
  if (next.targets > 0 && std::isfinite(loss)) {
    loss += (next.loss - loss) * static_cast<double>(next.targets) / static_cast<double>(targets);
  }
  lr = next.lr;
  seconds += next.seconds;
  bytes_sent = next.bytes_sent;
  for (int phase = 0; phase < kPhases; ++phase) phase_seconds[phase] += next.phase_seconds[phase];
  digests = next.digests;
  steps += next.steps;
  for (const auto& [name, sum] : next.logged) AddLogged(name, sum, &logged);
}

}  // namespace starling
