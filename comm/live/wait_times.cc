#include "comm/live/wait_times.h"

#include <algorithm>
#include <numeric>

#include "absl/strings/str_format.h"

namespace starling {
namespace {

constexpr double kMostWaitingShare = 0.2;

// With less evidence, the waits may be those of a start, in which sites compile or warm up.
constexpr int64_t kLeastStepsForAdvice = 16;
constexpr int64_t kLeastStepsWithWaits = 3;
constexpr absl::Duration kLeastWaitForAdvice = absl::Seconds(1);

// By WaitCause.
constexpr const char* kWaitRemedies[] = {
    "slower sites. Give those a smaller batch, or let them make fewer steps with "
    "train.sync_seconds or, in a script, with method=\"auto\"",
    "the link to carry its exchanges. Raise mixing.every_steps, or overlap and compress them with "
    "methods/slow_link, whose interval a script's method=\"auto\" chooses",
    "averages of the whole model. Evaluate less often, or in a script use averaged(exact=False) or "
    "method=\"auto\", whose evaluations send no weights",
    "sites to join or return. A lower min_workers lets it train without them",
    "its neighbours' messages. Raise mixing.every_steps if the link is slow, and give slower sites "
    "a smaller batch",
};

}  // namespace

void WaitTimes::BeginStep(absl::Time now) {
  first_step_ = std::min(first_step_, now);
  ++steps_;
  if (has_waited_in_step_) ++steps_with_waits_;
  has_waited_in_step_ = false;
}

void WaitTimes::Add(WaitCause cause, absl::Time begin, absl::Time end) {
  begin = std::max(begin, first_step_);
  if (end <= begin) return;
  by_cause_[static_cast<int>(cause)] += end - begin;
  has_waited_in_step_ = true;
}

absl::Duration WaitTimes::Total() const {
  return std::accumulate(by_cause_.begin(), by_cause_.end(), absl::ZeroDuration());
}

double WaitTimes::TrainingShare(absl::Time now) const {
  if (now <= first_step_) return 1;
  return std::max(0.0, 1 - absl::FDivDuration(Total(), now - first_step_));
}

std::string WaitTimes::Advice(int site, absl::Time now) const {
  if (steps_ < kLeastStepsForAdvice || steps_with_waits_ < kLeastStepsWithWaits) return "";
  const double waiting = 1 - TrainingShare(now);
  if (Total() < kLeastWaitForAdvice || waiting <= kMostWaitingShare) return "";
  const auto cause = std::max_element(by_cause_.begin(), by_cause_.end()) - by_cause_.begin();
  return absl::StrFormat("site %d spends %.0f %% of its time waiting, mostly for %s", site,
                         100 * waiting, kWaitRemedies[cause]);
}

}  // namespace starling
