#include "comm/live/wait_reporter.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace starling {

void WaitReporter::NotifyOnce(const std::string& message) {
  const bool is_new = shown_once_.insert(message).second;
  if (is_new) Notify(message);
}

void WaitReporter::NoteWaiting(absl::Time now, bool is_limited) {
  since_ = std::min(since_, now);
  if (!is_limited) unlimited_until_ = now;
}

void WaitReporter::EndWait(absl::Time begin, absl::Time now, WaitCause cause,
                           absl::Time all_arrived) {
  total_ += now - begin;
  for (WaitTimes* const times : {&times_, &unexcused_times_}) {
    times->Add(WaitCause::kSlowerSites, begin, all_arrived);
    times->Add(cause, std::max(begin, all_arrived), now);
  }
  ResetWait();
  late_sites_.clear();
}

absl::Duration WaitReporter::LimitedWait(absl::Time now) const {
  return now - std::max(since_, unlimited_until_);
}

std::string WaitReporter::Describe(absl::Time now, const std::string& awaited) const {
  return absl::StrCat("site ", site_, " has waited ", absl::ToInt64Seconds(CurrentWait(now)),
                      " s for ", awaited);
}

void WaitReporter::NotifyOfWait(absl::Time now, const std::string& awaited) {
  if (now - last_notified_ <= CurrentWait(now) / 2) return;
  last_notified_ = now;
  Notify(Describe(now, awaited));
}

void WaitReporter::BeginStep(absl::Time now) {
  times_.BeginStep(now);
  unexcused_times_.BeginStep(now);
  if (has_advised_) return;
  std::string advice = unexcused_times_.Advice(site_, now, remedies_in_use_);
  has_advised_ = !advice.empty();
  if (has_advised_) Notify(std::move(advice));
}

void WaitReporter::DiscountWaits(absl::Duration hidden) {
  times_.Discount(hidden);
  unexcused_times_.Discount(hidden);
}

double WaitReporter::TrainingShare(absl::Time now, bool counts_current_wait) const {
  WaitTimes times = times_;
  if (counts_current_wait) times.Add(WaitCause::kLink, since_, now);
  return times.TrainingShare(now);
}

}  // namespace starling
