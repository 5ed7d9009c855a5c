// The methods of MembershipAgent that report waits to the user and time them out.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/live/change_text.h"
#include "comm/live/membership_agent.h"
#include "core/status.h"

namespace starling {

absl::Status MembershipAgent::AwaitStore() {
  for (;; Pause()) {
    RETURN_IF_ERROR(Poll());
    const Lock lock(mutex_);
    if (has_log_ && !log_.EntryFrom(change())) return absl::OkStatus();
  }
}

MembershipAgent::Wait MembershipAgent::WhatIsAwaited() const {
  const bool awaits_entry = has_reported_ || (is_alarmed_ && !is_done_ && !slot().alarm);
  if (!has_log_ || role_ == Role::kApplicant || awaits_entry) {
    if (!store_error_.empty()) return {absl::StrCat("the store: ", store_error_)};
    if (!pending_.without_limit.empty()) return {pending_.without_limit, pending_.awaited};
    if (!closed_port_.empty()) return {absl::StrCat("an open port: ", closed_port_)};
    if (pending_.awaited == std::vector<int>{options_.name.site}) return {"its connections"};
    if (!pending_.awaited.empty()) return {SitesText(pending_.awaited), pending_.awaited};
    return {absl::Now() < next_try_ ? "its next try to join" : "the store"};
  }
  if (role_ == Role::kLearner) {
    const int donor = latest().place().at(options_.name.site).donor();
    return {absl::StrCat("the model from site ", donor), {donor}};
  }
  if (role_ != Role::kMember) return {"its other processes"};
  const std::vector<int>& late = reporter_.late_sites();
  if (!late.empty()) return {absl::StrCat(SitesText(late), " in step ", step_), late};
  const int members = latest().change().worker_size();
  if (members >= options_.rules.min_workers || counters_.ended != counters_.begun) {
    const bool advances = link_ != nullptr && link_->QuietSince({}) < options_.rules.long_wait;
    return {absl::StrCat("the data of the exchange in step ", step_), {}, advances};
  }
  return {absl::StrCat("more sites: min_workers is ", options_.rules.min_workers, ", and ", members,
                       members == 1 ? " is" : " are", " left")};
}

// A script whose donors have only met their time limits applies again, and waits for their return.
void MembershipAgent::CheckDonors() {
  const auto has_nothing_to_give = [this](const auto& place) {
    if (place.second.has_donor() || !IsDone(place.first)) return place.second.has_donor();
    // A member that has passed this site's admission has sent everything, and stays until it
    // arrives.
    const int64_t step = log_.done({place.first, place.second.job()}).begin()->second.step();
    return !IsMemberBy(latest(), options_.name.site) || step < latest().change().at_step();
  };
  if (!absl::c_all_of(latest().place(), has_nothing_to_give)) return;
  const live::Run run = RunAfter(log_, change() - 1);
  if (!options_.finishes_step || run.has_ended_at() || run.has_stopped_early()) {
    return Fail(
        absl::StatusCode::kAborted,
        "the run has ended before this site could join it, or all of its members have stopped");
  }
  reporter_.NotifyOnce(absl::StrCat("the members have stopped during the download of site ",
                                    options_.name.site, ", which waits for their return"));
  if (!has_reported_) is_alarmed_ = true;
}

// A member waits without end, because it may hold the only copy of the model.
bool MembershipAgent::CheckWait(absl::Time now) {
  if (role_ == Role::kLearner) CheckDonors();
  const ChangeRules& rules = options_.rules;
  const bool awaits_absent_sites = rules.awaits_absent_sites && closed_port_.empty();
  reporter_.NoteWaiting(now, /*is_limited=*/pending_.without_limit.empty() && !awaits_absent_sites);
  if (failure_ != absl::StatusCode::kOk || reporter_.CurrentWait(now) <= rules.long_wait)
    return false;
  const Wait wait = WhatIsAwaited();
  if (role_ == Role::kApplicant && !rules.has_checkpoints &&
      reporter_.LimitedWait(now) > rules.timeout + rules.silence) {
    Fail(absl::StatusCode::kDeadlineExceeded,
         absl::StrCat(reporter_.Describe(now, wait.what), " (", kTimeoutSetting, ")"));
  } else {
    reporter_.NotifyOfWait(now, wait.what);
  }
  return !wait.is_transfer;
}

bool MembershipAgent::IsLeaveBlocked() {
  if (options_.leave_reason == 0 || is_alone_) return false;
  const absl::Time now = absl::Now();
  const auto is_unanswered = [this](const std::string& key) {
    return sent_.count(key) > 0 && !log_.Has(key);
  };
  const std::string keys[] = {LogKey(change(), "alarm"), LogKey(change(), "entry"),
                              LogKey(change(), "report", options_.name)};
  if (absl::c_none_of(keys, is_unanswered)) store_answered_ = now;
  if (stop_reason_ != options_.leave_reason || role_ != Role::kMember || is_done_) return false;
  return now - store_answered_ > options_.rules.long_wait ||
         (!reporter_.late_sites().empty() && reporter_.CurrentWait(now) > options_.rules.timeout);
}

void MembershipAgent::ContinueAlone() {
  reporter_.Notify(absl::StrCat(
      "site ", options_.name.site,
      " was asked to stop and cannot agree on that with the others, so it saves alone"));
  is_alone_ = true;
  is_alarmed_ = true;
  origin_.set_parting(live::Origin::LEFT);
  for (const auto& [key, value] : std::exchange(sent_, {})) Put(key, value);
}

absl::Status MembershipAgent::Poll() {
  Lock lock(mutex_);
  const bool is_stalled = CheckWait(absl::Now());
  const std::vector<std::string> notifications = reporter_.TakeMessages();
  lock.unlock();
  for (const std::string& text : notifications) options_.notify(text);
  RETURN_IF_ERROR(failure());
  absl::Status status = options_.interruption();
  if (status.ok() && is_stalled && options_.wants_to_leave()) {
    lock.lock();
    status = absl::AbortedError(absl::StrCat(
        "site ", options_.name.site,
        " was asked to stop, and has left the run while it waited for ", WhatIsAwaited().what));
    lock.unlock();
    options_.notify(std::string(status.message()));
  }
  if (status.ok() || !options_.finishes_step) return status;
  lock.lock();
  RecordLeavingInWait(&lock);
  Fail(status.code(), std::string(status.message()));
  return status;
}

absl::Status MembershipAgent::PollInStep() {
  const absl::Status status = Poll();
  return options_.finishes_step ? absl::OkStatus() : status;
}

void MembershipAgent::Pause() {
  Lock lock(mutex_);
  wakeup_.wait_for(lock, kTick / 5);
}

void MembershipAgent::NoteLate(std::vector<int> sites) {
  const Lock lock(mutex_);
  reporter_.set_late_sites(std::move(sites));
}

double MembershipAgent::training_share() {
  const Lock lock(mutex_);
  return reporter_.TrainingShare(absl::Now(), /*counts_current_wait=*/false);
}

void MembershipAgent::ExcuseWaits() {
  const Lock lock(mutex_);
  reporter_.ExcuseWaits();
}

void MembershipAgent::DiscountWaits(absl::Duration hidden) {
  const Lock lock(mutex_);
  reporter_.DiscountWaits(hidden);
}

void MembershipAgent::EndWait(absl::Time begin, WaitCause cause, absl::Time all_arrived) {
  const Lock lock(mutex_);
  reporter_.EndWait(begin, absl::Now(), cause, all_arrived);
}

void MembershipAgent::AddExchange(absl::Time begin, absl::Time all_arrived) {
  const absl::Time now = absl::Now();
  const Lock lock(mutex_);
  ++exchange_times_.count;
  exchange_times_.since_begin += now - begin;
  exchange_times_.since_arrivals += now - std::max(begin, all_arrived);
}

ExchangeTimes MembershipAgent::exchange_times() {
  const Lock lock(mutex_);
  return exchange_times_;
}

void MembershipAgent::SetContribution(double weight, int64_t rejections) {
  const Lock lock(mutex_);
  contribution_.set_weight(weight);
  contribution_.set_rejections(rejections);
}

bool MembershipAgent::IsShutOut() {
  const Lock lock(mutex_);
  return pending_.without_limit.empty() && !closed_port_.empty();
}

std::string MembershipAgent::ObstacleToAdmission() {
  const Lock lock(mutex_);
  return pending_.without_limit.empty() && closed_port_.empty() ? "" : WhatIsAwaited().what;
}

absl::Duration MembershipAgent::waited() {
  const Lock lock(mutex_);
  return reporter_.total();
}

absl::Status MembershipAgent::failure() {
  const Lock lock(mutex_);
  return {failure_, why_failed_};
}

live::Pulse MembershipAgent::SiteStatus() const {
  constexpr const char* kRoles[] = {"starting", "applying", "downloading", "member", "dropped"};
  live::Pulse status = contribution_;
  status.set_site(options_.name.site);
  status.set_role(is_done_ ? "stopped" : kRoles[static_cast<int>(role_)]);
  const bool trains = role_ == Role::kMember || role_ == Role::kDropped;
  status.set_step(std::max<int64_t>(trains ? step_ + is_done_ : join_state_.step, 0));
  if (trains) {
    status.set_training_share(reporter_.TrainingShare(absl::Now(), /*counts_current_wait=*/true));
  }
  if (!reporter_.is_waiting()) return status;
  const Wait wait = WhatIsAwaited();
  status.set_waits_for(wait.what);
  status.mutable_awaited()->Add(wait.sites.begin(), wait.sites.end());
  status.set_waited_seconds(absl::ToDoubleSeconds(reporter_.CurrentWait(absl::Now())));
  return status;
}

}  // namespace starling
