// The part of Roster that exchanges and steps call.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/change_text.h"
#include "comm/live/roster.h"
#include "core/status.h"

namespace starling {

void Roster::BecomeMember(int64_t change, int64_t averages) {
  role_ = Role::kMember;
  // The donor has waited for all sums of earlier steps, also for those above the change's cut.
  const Faults::Change& entered = entry(change).change();
  tally_ = {averages, averages, averages,
            std::max(entered.cut(), ExchangeNumbers::FirstOf(entered.at_step()))};
  tally_.is_overwritten = true;
  promise_ = entry(change).change().at_step();
  step_ = promise_ - 1;
  origin_ = entry(change).run().origin();
  is_quiet_ = is_left_behind_ = false;
}

bool Roster::Enter(const LiveLink* link, int64_t change, int64_t averages, const Faults& history) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get() || change + 1 != this->change()) return false;
  BecomeMember(change, averages);
  history_.assign(history.change().begin(), history.change().end());
  applied_ = change;
  NoteApplied();
  return true;
}

void Roster::NoteApplied() {
  const live::Entry& entry = this->entry(applied_++);
  const Faults::Change& change = entry.change();
  tally_.waits = {};
  if (change.join_size() > 0 || entry.starts_run()) {
    const int mixings = options_.gossips ? change.worker_size() : 1;
    settled_at_ = change.at_step() + mixings * options_.rules.interval;
  } else if (change.lost_size() == 0) {
    return;
  }
  if (options_.tells_changes) untold_.push_back(ChangeText(entry));
}

Roster::Era Roster::Now() {
  const Lock lock(mutex_);
  Era era;
  era.role = failure_ == absl::StatusCode::kOk ? role_ : Role::kOutside;
  if (is_open_) era.link = link_;
  era.change = change() - 1;
  if (change() > 0) era.entry = &latest();
  era.is_applied = applied_ == change();
  for (int64_t n = applied_; n < change() && role_ == Role::kMember; ++n) {
    const auto& lost = entry(n).change().lost();
    era.lost.insert(era.lost.end(), lost.begin(), lost.end());
  }
  era.held = tally_.held;
  era.is_averaging = tally_.ended != tally_.begun;
  era.grace = step_ < settled_at_ ? absl::InfiniteDuration() : options_.grace;
  era.awaits_stragglers = options_.rules.awaits_stragglers || step_ < settled_at_;
  return era;
}

Roster::Era Roster::AwaitEra(const LiveLink* old) {
  while (true) {
    Era era = Now();
    if (era.role != Role::kMember || (era.link != nullptr && era.link.get() != old)) return era;
    Lock lock(mutex_);
    news_.wait(lock, [&] {
      return role_ != Role::kMember || failure_ != absl::StatusCode::kOk ||
             (is_open_ && link_.get() != old);
    });
  }
}

bool Roster::WhileOpen(const LiveLink* link, absl::FunctionRef<void(Tally*)> change) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get()) return false;
  change(&tally_);
  return true;
}

int64_t Roster::BeginAverage() {
  const Lock lock(mutex_);
  return tally_.begun++;
}

int64_t Roster::AveragesBegun() {
  const Lock lock(mutex_);
  return tally_.begun;
}

void Roster::EndAverage() {
  const Lock lock(mutex_);
  ++tally_.ended;
  if (!page().alarm) return;
  has_news_ = true;
  news_.notify_all();
}

bool Roster::CountWait(const LiveLink* link, int64_t round) {
  const Lock lock(mutex_);
  tally_.waits.Take(round);
  return is_open_ && link == link_.get();
}

void Roster::Suspect(const LiveLink* link, const std::vector<int>& sites,
                     live::Alarm::Cause cause) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get()) return;
  // The loss of a learner is a calm alarm, which would wait for an average that cannot end.
  const auto is_member = [this](int site) { return IsMemberBy(latest(), site); };
  if (is_alarmed_ && (suspects_.empty() || absl::c_any_of(suspects_, is_member))) return;
  cause_ = cause;
  suspects_.insert(sites.begin(), sites.end());
  is_alarmed_ = has_news_ = true;
  news_.notify_all();
}

void Roster::NoteAlone() {
  const Lock lock(mutex_);
  if (role_ == Role::kMember && failure_ == absl::StatusCode::kOk) return;
  origin_.set_parting(is_left_behind_ ? live::Origin::DROPPED : live::Origin::LEFT);
}

live::Origin Roster::origin() {
  const Lock lock(mutex_);
  return origin_;
}

void Roster::SetOrigin(const live::Origin& origin) {
  const Lock lock(mutex_);
  origin_ = origin;
}

void Roster::SetTotal(int64_t total) {
  const Lock lock(mutex_);
  total_ = total;
}

void Roster::NoteEnd() {
  const Lock lock(mutex_);
  is_end_ = true;
}

void Roster::NoteFed(int64_t feed, const ProcessName& learner) {
  const Lock lock(mutex_);
  Put(LedgerKey(feed, "fed", learner), "1");
}

void Roster::Wish(int wish) {
  const Lock lock(mutex_);
  if (wish_ == 0) wish_ = wish;
  has_news_ = true;
  news_.notify_all();
}

bool Roster::IsAnyWishApplied() {
  const Lock lock(mutex_);
  return applied_ > 0 && !entry(applied_ - 1).wish().empty();
}

bool Roster::IsChanging() {
  const Lock lock(mutex_);
  return has_reported_ || applied_ < change();
}

void Roster::SetNote(std::string note) {
  const Lock lock(mutex_);
  standing_.note = std::move(note);
}

std::map<int, std::string> Roster::NotesOf(int64_t change) {
  const Lock lock(mutex_);
  std::map<int, std::string> notes;
  const auto& reports = ledger_.page(change).reports;
  for (const auto& [site, place] : entry(change).place()) {
    const auto found = reports.find({site, place.job()});
    if (found != reports.end()) notes[site] = found->second.begin()->second.note();
  }
  return notes;
}

int64_t Roster::LastApplied() {
  const Lock lock(mutex_);
  return applied_ - 1;
}

int64_t Roster::LastStart() {
  const Lock lock(mutex_);
  return last_start_;
}

void Roster::Say(int64_t start, const char* word, const std::string& value) {
  const Lock lock(mutex_);
  Put(LedgerKey(start, word), value);
}

std::optional<std::string> Roster::Heard(int64_t start, const char* word) {
  const Lock lock(mutex_);
  const auto& words = ledger_.page(start).words;
  const auto found = words.find(word);
  return found == words.end() ? std::nullopt : std::optional(found->second);
}

// If the processes of a site left the loop at different steps, their own collectives would hang.
void Roster::StopOrApply(int64_t step, std::optional<Turn>* turn) {
  const auto& reports = ledger_.page(dropped_by_).reports;
  const auto own = reports.find(job());
  if (own == reports.end() || static_cast<int>(own->second.size()) < options_.shards) return;
  int64_t stop = 0;
  for (const auto& [shard, report] : own->second) {
    stop = std::max(stop, report.promise());
    if (!report.is_member()) role_ = Role::kApplicant;  // Nobody has begun a step then.
  }
  if (role_ == Role::kApplicant) return;
  if (step >= stop) role_ = Role::kOutside;
  *turn = Turn{role_ == Role::kOutside ? Turn::kApply : Turn::kStep};
}

std::optional<Turn> Roster::TryNext(int64_t step, int64_t boundary, int64_t* number) {
  std::optional<Turn> turn;
  if (failure_ != absl::StatusCode::kOk) return turn;
  if (role_ == Role::kOutside) return Turn{Turn::kApply};
  if (role_ == Role::kLearner) return Turn{Turn::kDownload};
  if (role_ == Role::kDropped) StopOrApply(step, &turn);
  if (role_ != Role::kMember) return turn;
  if (applied_ < change() && entry(applied_).change().at_step() <= step) {
    // What is in flight ends first, because it leaves out the lost sites only until then.
    if (!std::exchange(is_quiet_, true)) return Turn{Turn::kQuiesce};
    is_quiet_ = false;
    *number = applied_;
    NoteApplied();
    return Turn{Turn::kChange, &entry(*number).change()};
  }
  if ((has_reported_ && step >= promise_) || boundary == step) return turn;
  const live::Entry& applied = entry(applied_ - 1);
  const bool is_last_step =  // in which a script hears of the wish to stop
      options_.finishes_step && !applied.wish().empty() && step == applied.change().at_step();
  if (applied.change().worker_size() < options_.rules.min_workers && !is_last_step) return turn;
  step_ = step;
  promise_ = boundary;
  return Turn{Turn::kStep};
}

absl::StatusOr<Turn> Roster::Next(int64_t step, int64_t boundary, int64_t* entry) {
  for (const absl::Time begin = absl::Now();;) {
    Lock lock(mutex_);
    const std::optional<Turn> turn = TryNext(step, boundary, entry);
    if (turn && untold_.empty() && waits_since_ == absl::InfiniteFuture()) return *turn;
    if (turn) waits_since_ = absl::InfiniteFuture();
    if (!turn) news_.wait_for(lock, kTick);
    lock.unlock();
    RETURN_IF_ERROR(Poll());
    if (!turn) continue;
    EndWait(begin);
    return *turn;
  }
}

void Roster::Apply(const Standing& standing) {
  const Lock lock(mutex_);
  standing_ = standing;
  tally_ = {};
  role_ = Role::kApplicant;
  waits_since_ = absl::InfiniteFuture();
  has_news_ = true;
  news_.notify_all();
}

void Roster::Finish() {
  Lock lock(mutex_);
  if (role_ != Role::kMember) return;
  is_done_ = true;
  live::Done done;
  done.set_step(step_);
  done.set_is_end(is_end_ || (total_ > 0 && step_ + 1 >= total_));
  done.set_averages(tally_.begun);
  const std::string key = LedgerKey(change() - 1, "done", options_.name);
  Put(key, done.SerializeAsString());
  // After an alarm nobody needs this site: all hold what it has used. Its other processes need this
  // one's reports until they are done. They also hang up to freeze, so only a closed port counts.
  const int own = options_.name.site;
  bool has_lost_sibling = false;
  const auto may_leave = [&] {
    const auto has_left = [&](int site) {
      return IsDone(site) || (site == own ? has_lost_sibling : suspects_.count(site) > 0);
    };
    return role_ != Role::kMember ||
           (has_left(own) &&
            (page().alarm || absl::c_all_of(latest().change().worker(), has_left)));
  };
  for (const absl::Time begin = absl::Now(); failure_ == absl::StatusCode::kOk && !may_leave();) {
    const ChangeRules& rules = options_.rules;
    if (absl::Now() - begin > (ledger_.Has(key) ? rules.timeout : rules.silence)) return;
    const bool knocks = !IsDone(own) && (suspects_.count(own) > 0 || page().alarm);
    const auto& addresses = latest().place().at(own).address();  // Entries never change.
    news_.wait_for(lock, kTick);
    lock.unlock();
    if (!options_.interruption().ok()) return;
    const auto is_refused = [this](const std::string& one) { return links_->IsRefused(one); };
    has_lost_sibling = has_lost_sibling || (knocks && absl::c_any_of(addresses, is_refused));
    lock.lock();
  }
}

const live::Entry& Roster::EntryOf(int64_t change) {
  const Lock lock(mutex_);
  return entry(change);
}

std::vector<Faults::Change> Roster::History(int64_t last_entry) {
  const Lock lock(mutex_);
  const auto later = std::clamp<int64_t>(change() - 1 - last_entry, 0, history_.size());
  return {history_.begin(), history_.end() - later};
}

}  // namespace starling
