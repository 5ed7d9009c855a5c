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

const char* CauseAndRemedy(WaitCause cause, const RemediesInUse& in_use) {
  switch (cause) {
    case WaitCause::kSlowerSites:
      if (in_use.is_auto || in_use.has_sync_seconds) {
        return "slower sites. If that lasts, give those a smaller batch, or less to evaluate";
      }
      return "slower sites. Give those a smaller batch, or let them make fewer steps with "
             "train.sync_seconds or, in a script, with method=\"auto\"";
    case WaitCause::kLink:
      if (in_use.is_auto) {
        return "the link to carry its exchanges. If that lasts, make the steps longer with "
               "gradient accumulation, or raise an interval that set= fixes";
      }
      if (in_use.overlaps) {
        return "the link to carry its exchanges. Raise mixing.every_steps, or let a script's "
               "method=\"auto\" choose it";
      }
      return "the link to carry its exchanges. Raise mixing.every_steps, or overlap and compress "
             "them with methods/slow_link, whose interval a script's method=\"auto\" chooses";
    case WaitCause::kAverages:
      if (in_use.is_auto) return "averages of the whole model. Evaluate less often";
      return "averages of the whole model. Evaluate less often, or in a script use "
             "averaged(exact=False) or method=\"auto\", whose evaluations send no weights";
    case WaitCause::kMembership:
      return "sites to join or return. A lower min_workers lets it train without them";
    case WaitCause::kGossip:
      return "its neighbours' messages. Raise mixing.every_steps if the link is slow, and give "
             "slower sites a smaller batch";
  }
  return "";
}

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
  if (end - begin <= longest_) return;
  longest_ = end - begin;
  cause_of_longest_ = cause;
}

void WaitTimes::Discount(absl::Duration hidden) {
  for (const WaitCause cause : {WaitCause::kLink, WaitCause::kSlowerSites}) {
    absl::Duration& waited = by_cause_[static_cast<int>(cause)];
    const absl::Duration part = std::min(hidden, waited);
    waited -= part;
    hidden -= part;
  }
  longest_ = std::min(longest_, by_cause_[static_cast<int>(cause_of_longest_)]);
}

absl::Duration WaitTimes::Total() const {
  return std::accumulate(by_cause_.begin(), by_cause_.end(), absl::ZeroDuration());
}

double WaitTimes::TrainingShare(absl::Time now) const {
  if (now <= first_step_) return 1;
  return std::max(0.0, 1 - absl::FDivDuration(Total(), now - first_step_));
}

std::string WaitTimes::Advice(int site, absl::Time now, const RemediesInUse& in_use) const {
  if (steps_ < kLeastStepsForAdvice || steps_with_waits_ < kLeastStepsWithWaits) return "";
  const bool keeps_waiting =
      Total() - longest_ > kMostWaitingShare * (now - first_step_ - longest_);
  if (Total() < kLeastWaitForAdvice || !keeps_waiting) return "";
  auto by_cause = by_cause_;
  by_cause[static_cast<int>(cause_of_longest_)] -= longest_;
  const auto cause =
      static_cast<WaitCause>(std::max_element(by_cause.begin(), by_cause.end()) - by_cause.begin());
  return absl::StrFormat("site %d spends %.0f %% of its time waiting, mostly for %s", site,
                         100 * (1 - TrainingShare(now)), CauseAndRemedy(cause, in_use));
}

}  // namespace starling
