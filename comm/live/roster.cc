#include "comm/live/roster.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr std::chrono::milliseconds kRosterTick(50);
constexpr int kMostFailedDownloads = 3;

template <typename Ranks>
std::string SitesText(const Ranks& sites) {
  return absl::StrCat(sites.size() == 1 ? "site " : "sites ", absl::StrJoin(sites, ", "));
}

std::string ChangeText(const live::Entry& entry) {
  const Faults::Change& change = entry.change();
  std::string text = absl::StrCat("from step ", change.at_step(), " on, the members are ",
                                  SitesText(change.worker()));
  if (change.lost_size() > 0) absl::StrAppend(&text, "; lost: ", SitesText(change.lost()));
  for (const Faults::Change::Join& join : change.join()) {
    absl::StrAppend(&text, "; site ", join.worker(), " has its model from site ", join.donor());
  }
  return text;
}

}  // namespace

Roster::Roster(RosterOptions options, std::unique_ptr<OnceStore> store,
               std::unique_ptr<Links> links)
    : options_(std::move(options)), links_(std::move(links)), store_(std::move(store)) {
  OnceStore::Listener listener;
  listener.on_keys = [this](const StoreKeys& keys) {
    const Lock lock(mutex_);
    for (const auto& [key, value] : keys) {
      const absl::Status status = ledger_.Add(key, value, absl::Now());
      if (!status.ok()) Fail(status.code(), std::string(status.message()));
    }
    store_trouble_.clear();
    has_ledger_ = has_news_ = true;
    news_.notify_all();
  };
  listener.on_trouble = [this](const absl::Status& trouble) {
    const Lock lock(mutex_);
    store_trouble_ = std::string(trouble.message());
    if (!absl::IsUnavailable(trouble) && role_ != Role::kMember) {
      Fail(absl::StatusCode::kFailedPrecondition, store_trouble_);
    }
  };
  store_->Listen(std::move(listener));
  thread_ = std::thread([this] { Run(); });
}

Roster::~Roster() { Stop(); }

void Roster::Stop() {
  {
    const Lock lock(mutex_);
    Fail(absl::StatusCode::kAborted, "this site has left the run");
  }
  if (thread_.joinable()) thread_.join();
  store_.reset();
  knocks_.clear();
  links_.reset();  // frees the port for the next run of this process
}

void Roster::Fail(absl::StatusCode code, std::string message) {
  if (failure_ == absl::StatusCode::kOk) {
    failure_ = code;
    why_failed_ = std::move(message);
  }
  has_news_ = true;
  news_.notify_all();
}

std::vector<int> Roster::Siblings() const {
  std::vector<int> siblings;
  for (int shard = 0; shard < options_.shards; ++shard) {
    if (shard != options_.name.shard) siblings.push_back(ProcessOf(options_.name.site, shard));
  }
  return siblings;
}

bool Roster::IsDone(int site) const {
  const live::Entry::Place& place = entries_.back()->place().at(site);
  return static_cast<int>(ledger_.done({site, place.job()}).size()) == options_.shards;
}

void Roster::Put(const std::string& key, const std::string& value) {
  if (ledger_.Has(key) || !sent_.insert(key).second) return;
  unsent_.emplace(key, value);
  has_news_ = true;
  news_.notify_all();
}

void Roster::Run() {
  Lock lock(mutex_);
  while (failure_ == absl::StatusCode::kOk) {
    has_news_ = false;
    while (has_ledger_ && failure_ == absl::StatusCode::kOk && Advance(&lock)) news_.notify_all();
    const StoreKeys keys = std::exchange(unsent_, {});
    lock.unlock();
    for (const auto& [key, value] : keys) store_->Put(key, value);
    lock.lock();
    const auto knock = absl::ToChronoMilliseconds(options_.rules.between_knocks);
    news_.wait_for(lock, has_reported_ ? std::min(kRosterTick, knock) : kRosterTick,
                   [this] { return has_news_; });
  }
  CloseLink(&lock);
  news_.notify_all();
}

// Returns whether something has changed.
bool Roster::Advance(Lock* lock) {
  const bool has_place = role_ == Role::kMember || role_ == Role::kLearner;
  if (page().entry) {
    // A site's processes learn from these reports at which step they all stop.
    if (has_place && !has_reported_) Freeze(lock);
    Adopt(*page().entry, lock);
    return true;
  }
  if (!has_place && role_ != Role::kApplicant) return false;
  if (!page().alarm) {
    if (const auto alarm = WantedAlarm()) {
      Put(LedgerKey(change(), "alarm"), alarm->SerializeAsString());
    }
    return false;
  }
  if (has_reported_) {
    Propose();
    return false;
  }
  if (MayPutOffFreezing()) {
    Put(LedgerKey(change(), "busy"), "1");
    return false;
  }
  Freeze(lock);
  return true;
}

std::optional<live::Alarm> Roster::WantedAlarm() const {
  live::Alarm alarm;
  alarm.set_by(options_.name.site);
  alarm.set_job(options_.name.job);
  alarm.set_address(links_->address());
  if (role_ == Role::kApplicant) {
    alarm.set_applies(true);
    alarm.set_is_calm(true);
    return alarm;
  }
  if (is_done_) return std::nullopt;
  const live::Entry& entry = *entries_.back();
  if (role_ == Role::kLearner) {
    // What a newcomer cannot reach says little about the members.
    const auto& fed = ledger_.page(entry.place().at(options_.name.site).feed()).fed;
    const bool is_fed = !IsMemberBy(entry, options_.name.site) && fed.count(job()) > 0 &&
                        static_cast<int>(fed.at(job()).size()) == options_.shards;
    alarm.set_is_calm(true);
    alarm.set_applies(!is_alarmed_);
    return is_alarmed_ || is_fed ? std::optional(alarm) : std::nullopt;
  }
  std::set<int> suspects = suspects_;
  for (const int site : entry.change().worker()) {  // A site may end its loop before the others.
    const auto& done = ledger_.done({site, entry.place().at(site).job()});
    const auto own = done.find(options_.name.shard);
    if (own == done.end()) continue;
    if (own->second.step() < step_ || own->second.averages() < tally_.begun) suspects.insert(site);
  }
  const bool wishes = wish_ != 0 && entry.wish().count(options_.name.site) == 0;
  if (!is_alarmed_ && suspects.empty() && !wishes) return std::nullopt;
  alarm.mutable_suspect()->Add(suspects.begin(), suspects.end());
  const auto is_member = [&](int site) { return IsMemberBy(entry, site); };
  alarm.set_is_calm(suspects.empty() ? !is_alarmed_ : absl::c_none_of(suspects, is_member));
  return alarm;
}

// Once one member is between two averages, the others lose little by freezing.
bool Roster::MayPutOffFreezing() const {
  if (role_ != Role::kMember || !page().alarm->is_calm() || tally_.ended == tally_.begun) {
    return false;
  }
  const auto is_member = [this](int site) { return IsMemberBy(*entries_.back(), site); };
  if (is_alarmed_ && (suspects_.empty() || absl::c_any_of(suspects_, is_member))) return false;
  for (const auto& [job, shards] : page().reports) {
    if (shards.begin()->second.is_member()) return false;
  }
  return true;
}

void Roster::CloseLink(Lock* lock) {
  is_open_ = false;
  if (const std::shared_ptr<LiveLink> link = std::move(link_)) {
    lock->unlock();
    link->Close();
    lock->lock();
  }
  is_alarmed_ = false;
  suspects_.clear();
}

void Roster::Freeze(Lock* lock) {
  live::Report report;
  report.set_address(links_->address());
  report.set_shards(options_.shards);
  report.mutable_agreement()->insert(options_.agreement.begin(), options_.agreement.end());
  report.set_is_member(role_ == Role::kMember);
  report.set_held(tally_.held);
  report.set_cut(tally_.cut);
  report.set_waits(applied_ < change() ? 0 : tally_.waits.next);
  report.set_wish(wish_);
  report.set_note(standing_.note.empty() ? options_.note : standing_.note);
  report.set_promise(promise_);
  report.set_step(tally_.is_overwritten && !options_.rules.has_checkpoints ? -1 : standing_.step);
  report.set_state(standing_.state);
  report.set_frozen(standing_.frozen);
  report.set_feed(tally_.feed);
  report.set_fed(tally_.fed);
  has_reported_ = true;
  CloseLink(lock);
  const int64_t number = change();
  lock->unlock();
  auto link = links_->Open(number, [this](int process) {
    const Lock lock(mutex_);
    suspects_.insert(process / options_.shards);
    is_alarmed_ = has_news_ = true;
    news_.notify_all();
  });
  lock->lock();
  if (!link.ok()) return Fail(absl::StatusCode::kUnavailable, std::string(link.status().message()));
  link_ = *std::move(link);
  Put(LedgerKey(number, "report", options_.name), report.SerializeAsString());
}

void Roster::Propose() {
  // While the store does not answer, a missing report says nothing.
  if (!ledger_.Has(LedgerKey(change(), "report", options_.name))) return;
  const absl::Time now = absl::Now();
  const auto entry = Decide(ledger_, change(), options_.rules, gone_, now, &awaited_);
  if (entry) return Put(LedgerKey(change(), "entry"), entry->SerializeAsString());
  LookForClosedPorts(now);
}

// A second death raises no alarm, and would otherwise cost the whole silence.
void Roster::LookForClosedPorts(absl::Time now) {
  for (auto knock = knocks_.begin(); knock != knocks_.end();) {
    const bool has_ended =
        knock->second.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    if (has_ended && knock->second.get()) gone_.insert(knock->first);
    knock = has_ended ? knocks_.erase(knock) : std::next(knock);
  }
  if (now - std::max(knocked_, page().last_news) < options_.rules.between_knocks) return;
  knocked_ = now;
  const auto knock = [this](int site, const std::string& job, std::vector<std::string> addresses) {
    if (!absl::c_linear_search(awaited_, site) || knocks_.count(job) > 0) return;
    knocks_[job] = std::async(std::launch::async, [this, addresses = std::move(addresses)] {
      return absl::c_any_of(addresses, [this](const auto& one) { return links_->IsRefused(one); });
    });
  };
  const live::Alarm& alarm = *page().alarm;
  if (alarm.applies()) knock(alarm.by(), alarm.job(), {alarm.address()});
  if (entries_.empty()) return;
  for (const auto& [site, place] : entries_.back()->place()) {
    knock(site, place.job(), {place.address().begin(), place.address().end()});
  }
}

void Roster::Connect(const live::Entry& entry, Lock* lock) {
  const std::shared_ptr<LiveLink> link = link_;
  std::vector<std::string> addresses(link->processes());
  std::vector<int> watched = Siblings();
  for (const auto& [site, place] : entry.place()) {
    for (int shard = 0; shard < options_.shards; ++shard) {
      addresses[ProcessOf(site, shard)] = place.address(shard);
    }
    if (site != options_.name.site) watched.push_back(ProcessOf(site));
  }
  lock->unlock();
  link->Connect(addresses, watched);
  lock->lock();
}

void Roster::Adopt(const live::Entry& entry, Lock* lock) {
  const auto place = entry.place().find(options_.name.site);
  const bool is_named = place != entry.place().end() && place->second.job() == options_.name.job;
  if (role_ == Role::kLearner && page().alarm) {
    const live::Alarm& alarm = *page().alarm;
    failed_downloads_ += absl::c_linear_search(alarm.suspect(), options_.name.site) ||
                         (alarm.by() == options_.name.site && !alarm.applies());
  }
  if (failure_ != absl::StatusCode::kOk) return;
  if (is_named && has_reported_) {
    Connect(entry, lock);
    entries_.push_back(&entry);
    is_open_ = true;
    untold_.insert(untold_.end(), entry.news().begin(), entry.news().end());
    if (place->second.has_donor()) {
      role_ = Role::kLearner;
    } else if (entry.starts_run()) {
      BecomeMember(change() - 1, 0);
      applied_ = change() - 1;
    } else {
      tally_.held = entry.held();
      tally_.cut = entry.change().cut();
    }
  } else {
    CloseLink(lock);
    entries_.push_back(&entry);
    if (has_reported_) LeaveOut(entry);
  }
  has_reported_ = false;
  awaited_.clear();
  if (failed_downloads_ < kMostFailedDownloads) return;
  Fail(absl::StatusCode::kUnavailable,
       absl::StrCat("site ", options_.name.site, " has lost its connections to the members ",
                    kMostFailedDownloads,
                    " times before it could join; each of its processes "
                    "needs an open port of its own, and must reach those of the others"));
}

void Roster::LeaveOut(const live::Entry& entry) {
  const int site = options_.name.site;
  const auto place = entry.place().find(site);
  if (const auto refusal = entry.refusal().find(options_.name.job);
      refusal != entry.refusal().end()) {
    Fail(absl::StatusCode::kInvalidArgument, refusal->second);
  } else if (place != entry.place().end() && place->second.job() > options_.name.job &&
             role_ != Role::kApplicant) {
    Fail(absl::StatusCode::kAborted, absl::StrCat("a later job has taken the place of site ", site,
                                                  "; each job needs a folder of its own"));
  }
  dropped_by_ = change() - 1;
  role_ = role_ == Role::kMember ? Role::kDropped : Role::kApplicant;
  if (role_ != Role::kDropped || is_done_) return;
  untold_.push_back(absl::StrCat("site ", site, " was late or out of reach in step ", step_,
                                 ", and the others continue without it; it joins them again"));
}

void Roster::BecomeMember(int64_t change, int64_t averages) {
  role_ = Role::kMember;
  // The donor has waited for all sums of earlier steps, also for those above the change's cut.
  const Faults::Change& entered = entries_[change]->change();
  tally_ = {averages, averages, averages,
            std::max(entered.cut(), ExchangeNumbers::FirstOf(entered.at_step()))};
  tally_.is_overwritten = true;
  promise_ = entries_[change]->change().at_step();
  step_ = promise_ - 1;
  failed_downloads_ = 0;
  is_quiet_ = false;
}

bool Roster::Enter(const LiveLink* link, int64_t change, int64_t averages) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get() || change + 1 != this->change()) return false;
  BecomeMember(change, averages);
  applied_ = change;
  NoteApplied();
  return true;
}

void Roster::NoteApplied() {
  const live::Entry& entry = *entries_[applied_++];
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
  if (!entries_.empty()) era.entry = entries_.back();
  era.is_applied = applied_ == change();
  for (int64_t n = applied_; n < change() && role_ == Role::kMember; ++n) {
    const auto& lost = entries_[n]->change().lost();
    era.lost.insert(era.lost.end(), lost.begin(), lost.end());
  }
  era.held = tally_.held;
  era.grace = step_ < settled_at_ ? absl::InfiniteDuration() : options_.grace;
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

void Roster::Suspect(const LiveLink* link, const std::vector<int>& sites) {
  const Lock lock(mutex_);
  if (!is_open_ || link != link_.get() || is_alarmed_) return;
  suspects_.insert(sites.begin(), sites.end());
  is_alarmed_ = has_news_ = true;
  news_.notify_all();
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
  for (const auto& [site, place] : entries_[change]->place()) {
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
  int64_t start = change() - 1;
  while (start >= 0 && !entries_[start]->starts_run()) --start;
  return start;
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

absl::Status Roster::AwaitStore() {
  for (;; Pause()) {
    RETURN_IF_ERROR(Poll());
    const Lock lock(mutex_);
    if (has_ledger_ && !page().entry) return absl::OkStatus();
  }
}

std::string Roster::WhatIsAwaited() const {
  if (!has_ledger_ || role_ == Role::kApplicant || has_reported_ || (is_alarmed_ && !is_done_)) {
    if (!store_trouble_.empty()) return absl::StrCat("the store: ", store_trouble_);
    return awaited_.empty() ? "the store" : SitesText(awaited_);
  }
  if (role_ != Role::kMember || applied_ == 0) return "";
  const int members = entries_[applied_ - 1]->change().worker_size();
  if (members >= options_.rules.min_workers) return "";
  return absl::StrCat("more sites: min_workers is ", options_.rules.min_workers, ", and ", members,
                      members == 1 ? " is" : " are", " left");
}

// A member waits without end, because it may hold the only copy of the model.
absl::Status Roster::CheckWait(absl::Time now) {
  if (failure_ != absl::StatusCode::kOk) return {failure_, why_failed_};
  if (role_ == Role::kLearner) {
    const live::Entry& entry = *entries_.back();
    if (absl::c_all_of(entry.place(), [this](const auto& place) {
          return place.second.has_donor() || IsDone(place.first);
        })) {
      return absl::AbortedError("the run has ended before this site could join it");
    }
  }
  const std::string awaited = WhatIsAwaited();
  waits_since_ = awaited.empty() ? absl::InfiniteFuture() : std::min(waits_since_, now);
  if (awaited.empty()) return absl::OkStatus();
  const absl::Duration waited = now - waits_since_;
  const std::string text = absl::StrCat("site ", options_.name.site, " has waited ",
                                        absl::ToInt64Seconds(waited), " s for ", awaited);
  if (role_ == Role::kApplicant && !options_.rules.has_checkpoints &&
      waited > options_.rules.timeout + options_.rules.silence) {
    return absl::DeadlineExceededError(absl::StrCat(text, " (mixing.timeout_seconds)"));
  }
  if (waited > absl::Seconds(10) && now - told_ > waited / 2) {
    told_ = now;
    untold_.push_back(text);
  }
  return absl::OkStatus();
}

absl::Status Roster::Poll() {
  Lock lock(mutex_);
  const absl::Status status = CheckWait(absl::Now());
  const std::vector<std::string> untold = std::exchange(untold_, {});
  lock.unlock();
  for (const std::string& text : untold) options_.tell(text);
  return status.ok() ? options_.interruption() : status;
}

void Roster::Pause() {
  Lock lock(mutex_);
  news_.wait_for(lock, kRosterTick / 5);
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

std::optional<Turn> Roster::TryNext(int64_t step, int64_t boundary, int64_t* entry) {
  std::optional<Turn> turn;
  if (failure_ != absl::StatusCode::kOk) return turn;
  if (role_ == Role::kOutside) return Turn{Turn::kApply};
  if (role_ == Role::kLearner) return Turn{Turn::kDownload};
  if (role_ == Role::kDropped) StopOrApply(step, &turn);
  if (role_ != Role::kMember) return turn;
  if (applied_ < change() && entries_[applied_]->change().at_step() <= step) {
    // What is in flight ends first, because it leaves out the lost sites only until then.
    if (!std::exchange(is_quiet_, true)) return Turn{Turn::kQuiesce};
    is_quiet_ = false;
    *entry = applied_;
    NoteApplied();
    return Turn{Turn::kChange, &entries_[*entry]->change()};
  }
  if ((has_reported_ && step >= promise_) || boundary == step) return turn;
  if (entries_[applied_ - 1]->change().worker_size() < options_.rules.min_workers) return turn;
  step_ = step;
  promise_ = boundary;
  waits_since_ = has_reported_ || is_alarmed_ ? waits_since_ : absl::InfiniteFuture();
  return Turn{Turn::kStep};
}

absl::StatusOr<Turn> Roster::Next(int64_t step, int64_t boundary, int64_t* entry) {
  while (true) {
    Lock lock(mutex_);
    const std::optional<Turn> turn = TryNext(step, boundary, entry);
    if (turn && untold_.empty()) return *turn;
    if (!turn) news_.wait_for(lock, kRosterTick);
    lock.unlock();
    RETURN_IF_ERROR(Poll());
    if (turn) return *turn;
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
  done.set_averages(tally_.begun);
  const std::string key = LedgerKey(0, "done", options_.name);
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
            (page().alarm || absl::c_all_of(entries_.back()->change().worker(), has_left)));
  };
  for (const absl::Time begin = absl::Now(); failure_ == absl::StatusCode::kOk && !may_leave();) {
    const ChangeRules& rules = options_.rules;
    if (absl::Now() - begin > (ledger_.Has(key) ? rules.timeout : rules.silence)) return;
    const bool knocks = !IsDone(own) && (suspects_.count(own) > 0 || page().alarm);
    const auto& addresses = entries_.back()->place().at(own).address();  // Entries never change.
    news_.wait_for(lock, kRosterTick);
    lock.unlock();
    if (!options_.interruption().ok()) return;
    const auto is_refused = [this](const std::string& one) { return links_->IsRefused(one); };
    has_lost_sibling = has_lost_sibling || (knocks && absl::c_any_of(addresses, is_refused));
    lock.lock();
  }
}

const live::Entry& Roster::EntryOf(int64_t change) {
  const Lock lock(mutex_);
  return *entries_[change];
}

std::vector<Faults::Change> Roster::History() {
  const Lock lock(mutex_);
  std::vector<Faults::Change> changes;
  for (const live::Entry* entry : entries_) {
    if (entry->starts_run()) changes.clear();
    changes.push_back(entry->change());
  }
  return changes;
}

}  // namespace starling
