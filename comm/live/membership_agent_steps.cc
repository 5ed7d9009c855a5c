// The methods of MembershipAgent that exchanges and training steps call.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/change_text.h"
#include "comm/live/membership_agent.h"
#include "core/status.h"

namespace starling {

void MembershipAgent::BecomeMember(int64_t change, int64_t averages) {
  role_ = Role::kMember;
  // The donor has waited for all sums of earlier steps, also for those above the change's cut.
  const Faults::Change& entered = entry(change).change();
  counters_ = {averages, averages, averages,
               std::max(entered.cut(), ExchangeNumbers::FirstOf(entered.at_step()))};
  counters_.is_overwritten = true;
  promise_ = entry(change).change().at_step();
  step_ = promise_ - 1;
  origin_ = entry(change).run().origin();
  is_quiet_ = false;
  is_left_behind_ = false;
}

bool MembershipAgent::Enter(const LiveLink* link, int64_t change, int64_t averages,
                            const Faults& history) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get() || change + 1 != this->change()) return false;
  BecomeMember(change, averages);
  history_.assign(history.change().begin(), history.change().end());
  applied_ = change;
  NoteApplied();
  return true;
}

void MembershipAgent::NoteApplied() {
  const live::Entry& entry = this->entry(applied_);
  ++applied_;
  const Faults::Change& change = entry.change();
  counters_.waits = {};
  counters_.begun_at_change = counters_.begun;
  if (change.join_size() > 0 || entry.starts_run()) {
    const int mixings = options_.gossips ? change.worker_size() : 1;
    settled_at_ = change.at_step() + mixings * options_.rules.interval;
  } else if (change.lost_size() == 0) {
    return;
  }
  if (options_.notifies_changes) reporter_.Notify(ChangeText(entry));
}

MembershipAgent::View MembershipAgent::CurrentView() {
  const Lock lock(mutex_);
  View view;
  view.role = failure_ == absl::StatusCode::kOk ? role_ : Role::kOutside;
  if (is_open_) view.link = link_;
  view.change = change() - 1;
  if (change() > 0) view.entry = &latest();
  view.is_applied = applied_ == change();
  if (role_ == Role::kMember) {
    for (int64_t n = applied_; n < change(); ++n) {
      const auto& lost = entry(n).change().lost();
      view.lost.insert(view.lost.end(), lost.begin(), lost.end());
    }
  }
  view.held = counters_.held;
  view.is_in_transaction = counters_.ended != counters_.begun;
  view.is_settling = step_ < settled_at_;
  view.grace = view.is_settling ? absl::InfiniteDuration() : options_.grace;
  return view;
}

MembershipAgent::View MembershipAgent::AwaitView(const LiveLink* old) {
  while (true) {
    View view = CurrentView();
    if (view.role != Role::kMember || (view.link != nullptr && view.link.get() != old)) return view;
    Lock lock(mutex_);
    wakeup_.wait(lock, [&] {
      return role_ != Role::kMember || failure_ != absl::StatusCode::kOk ||
             (is_open_ && link_.get() != old);
    });
  }
}

bool MembershipAgent::WhileOpen(const LiveLink* link, absl::FunctionRef<void(Counters*)> change) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get()) return false;
  change(&counters_);
  return true;
}

int64_t MembershipAgent::BeginTransaction() {
  const Lock lock(mutex_);
  return counters_.begun++;
}

int64_t MembershipAgent::TransactionsBegun() {
  const Lock lock(mutex_);
  return counters_.begun;
}

void MembershipAgent::EndTransaction() {
  const Lock lock(mutex_);
  ++counters_.ended;
  if (!slot().alarm) return;
  has_work_ = true;
  wakeup_.notify_all();
}

bool MembershipAgent::CountWait(const LiveLink* link, int64_t round) {
  const Lock lock(mutex_);
  counters_.waits.Allocate(round);
  return is_open_ && link == link_.get();
}

void MembershipAgent::Suspect(const LiveLink* link, const std::vector<int>& sites,
                              live::Alarm::Cause cause, const char* limit) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get()) return;
  // A pending alarm about a learner must not hide this one. It is not urgent, so it would wait for
  // a transaction that cannot end.
  const auto is_member = [this](int site) { return IsMemberBy(latest(), site); };
  if (is_alarmed_ && (suspects_.empty() || absl::c_any_of(suspects_, is_member))) return;
  cause_ = cause;
  exceeded_limit_ = limit;
  suspects_.insert(sites.begin(), sites.end());
  is_alarmed_ = true;
  has_work_ = true;
  wakeup_.notify_all();
}

void MembershipAgent::NoteAlone() {
  const Lock lock(mutex_);
  if (role_ == Role::kMember && failure_ == absl::StatusCode::kOk) return;
  origin_.set_parting(is_left_behind_ ? live::Origin::DROPPED : live::Origin::LEFT);
}

live::Origin MembershipAgent::origin() {
  const Lock lock(mutex_);
  return origin_;
}

void MembershipAgent::SetOrigin(const live::Origin& origin) {
  const Lock lock(mutex_);
  origin_ = origin;
}

void MembershipAgent::SetTotal(int64_t total) {
  const Lock lock(mutex_);
  total_ = total;
}

void MembershipAgent::SetProperties(std::vector<live::Property> properties) {
  const Lock lock(mutex_);
  properties_ = std::move(properties);
}

void MembershipAgent::NoteCaughtUp(int64_t transfer_id, const ProcessName& learner) {
  const Lock lock(mutex_);
  Put(LogKey(transfer_id, "fed", learner), "1");
}

void MembershipAgent::RequestStop(int reason) {
  const Lock lock(mutex_);
  if (stop_reason_ == 0) stop_reason_ = reason;
  has_work_ = true;
  wakeup_.notify_all();
}

bool MembershipAgent::IsStopAgreed() {
  const Lock lock(mutex_);
  return applied_ > 0 && !entry(applied_ - 1).wish().empty();
}

bool MembershipAgent::IsChanging() {
  const Lock lock(mutex_);
  return has_reported_ || applied_ < change();
}

void MembershipAgent::SetNote(std::string note) {
  const Lock lock(mutex_);
  join_state_.note = std::move(note);
}

std::map<int, std::string> MembershipAgent::NotesOf(int64_t change) {
  const Lock lock(mutex_);
  std::map<int, std::string> notes;
  const auto& reports = log_.slot(change).reports;
  for (const auto& [site, place] : entry(change).place()) {
    const auto found = reports.find({site, place.job()});
    if (found != reports.end()) notes[site] = found->second.begin()->second.note();
  }
  return notes;
}

int64_t MembershipAgent::LastApplied() {
  const Lock lock(mutex_);
  return applied_ - 1;
}

int64_t MembershipAgent::LastStart() {
  const Lock lock(mutex_);
  return last_start_;
}

void MembershipAgent::Publish(int64_t start, const char* name, const std::string& value) {
  const Lock lock(mutex_);
  Put(LogKey(start, name), value);
}

std::optional<std::string> MembershipAgent::PublishedValue(int64_t start, const char* name) {
  const Lock lock(mutex_);
  const auto& published = log_.slot(start).published;
  const auto found = published.find(name);
  return found == published.end() ? std::nullopt : std::optional(found->second);
}

// If the processes of a site left the loop at different steps, their own collectives would hang.
void MembershipAgent::StopOrRejoin(int64_t step, std::optional<StepAction>* action) {
  const auto& reports = log_.slot(dropped_by_).reports;
  const auto own = reports.find(job());
  if (own == reports.end() || static_cast<int>(own->second.size()) < options_.shards) return;
  int64_t stop = 0;
  for (const auto& [shard, report] : own->second) {
    stop = std::max(stop, report.promise());
    if (!report.is_member()) role_ = Role::kApplicant;  // Nobody has begun a step then.
  }
  if (role_ == Role::kApplicant) return;
  if (step >= stop) role_ = Role::kOutside;
  *action = StepAction{role_ == Role::kOutside ? StepAction::kRequestJoin : StepAction::kStep};
}

std::optional<StepAction> MembershipAgent::TryNext(int64_t step, int64_t boundary,
                                                   int64_t* number) {
  std::optional<StepAction> action;
  if (failure_ != absl::StatusCode::kOk) return action;
  if (role_ == Role::kOutside) return StepAction{StepAction::kRequestJoin};
  if (role_ == Role::kLearner) return StepAction{StepAction::kDownload};
  if (role_ == Role::kDropped) StopOrRejoin(step, &action);
  if (role_ != Role::kMember) return action;
  if (applied_ < change() && entry(applied_).change().at_step() <= step) {
    // What is in flight ends first, because it leaves out the lost sites only until then.
    if (!is_quiet_) {
      is_quiet_ = true;
      return StepAction{StepAction::kQuiesce};
    }
    is_quiet_ = false;
    *number = applied_;
    NoteApplied();
    return StepAction{StepAction::kChange, &entry(*number).change()};
  }
  if ((has_reported_ && step >= promise_) || boundary == step) return action;
  const live::Entry& applied = entry(applied_ - 1);
  const bool is_last_step =  // A script needs one more step to learn of a stop request.
      options_.finishes_step && !applied.wish().empty() && step == applied.change().at_step();
  if (applied.change().worker_size() < options_.rules.min_workers && !is_last_step) return action;
  step_ = step;
  promise_ = boundary;
  reporter_.BeginStep(absl::Now());
  return StepAction{StepAction::kStep};
}

absl::StatusOr<StepAction> MembershipAgent::Next(int64_t step, int64_t boundary, int64_t* entry) {
  for (const absl::Time begin = absl::Now();;) {
    Lock lock(mutex_);
    const std::optional<StepAction> action = TryNext(step, boundary, entry);
    if (action && !reporter_.has_messages() && !reporter_.is_waiting()) return *action;
    if (action) reporter_.ResetWait();
    if (!action) wakeup_.wait_for(lock, kTick);
    lock.unlock();
    RETURN_IF_ERROR(Poll());
    if (!action) continue;
    EndWait(begin, WaitCause::kMembership);
    return *action;
  }
}

void MembershipAgent::RequestJoin(const JoinState& join_state) {
  const Lock lock(mutex_);
  join_state_ = join_state;
  counters_ = {};
  final_steps_ = -1;
  role_ = Role::kApplicant;
  reporter_.ResetWait();
  has_work_ = true;
  wakeup_.notify_all();
}

const live::Entry& MembershipAgent::EntryOf(int64_t change) {
  const Lock lock(mutex_);
  return entry(change);
}

std::vector<Faults::Change> MembershipAgent::History(int64_t last_entry) {
  const Lock lock(mutex_);
  const auto later = std::clamp<int64_t>(change() - 1 - last_entry, 0, history_.size());
  return {history_.begin(), history_.end() - later};
}

}  // namespace starling
