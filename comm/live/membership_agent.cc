// The background thread of MembershipAgent: alarms, probes, reports, proposals and adoption.
#include "comm/live/membership_agent.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "comm/live/change_text.h"
#include "comm/live/job_report.h"
#include "comm/live/properties.h"
#include "comm/live/protocol.h"

namespace starling {
namespace {

// A process that joins reads at most the sum of these two, in slots.
constexpr int64_t kSlotsBetweenHorizons = 8, kSlotsKept = 4;

}  // namespace

MembershipAgent::MembershipAgent(MembershipOptions options, std::unique_ptr<WriteOnceStore> store,
                                 std::unique_ptr<LinkFactory> links)
    : options_(std::move(options)),
      links_(std::move(links)),
      prober_(options_.name, options_.rules, &log_, links_.get(),
              [this](int64_t number, const std::string& key, const std::string& value) {
                const Lock lock(mutex_);
                if (number == change()) Put(key, value);
              }),
      store_(std::move(store)) {
  WriteOnceStore::Listener listener;
  listener.log_prefix = options_.log_prefix;
  listener.on_keys = [this](const StoreKeys& keys) { OnKeys(keys); };
  listener.on_error = [this](const absl::Status& error) {
    const Lock lock(mutex_);
    store_error_ = std::string(error.message());
    if (!absl::IsUnavailable(error) && role_ != Role::kMember) {
      Fail(absl::StatusCode::kFailedPrecondition, store_error_);
    }
  };
  store_->Listen(std::move(listener));
  thread_ = std::thread([this] { Run(); });
}

void MembershipAgent::OnKeys(const StoreKeys& keys) {
  const Lock lock(mutex_);
  if (is_alone_) return;
  for (const auto& [name, value] : keys) {
    absl::string_view key = name;
    if (!absl::ConsumePrefix(&key, options_.log_prefix)) continue;
    if (absl::ConsumePrefix(&key, kAskPrefix)) {
      if (!has_log_ || options_.name.shard != 0) continue;
      Put(absl::StrCat(kAnswerPrefix, key, ".", options_.name.job),
          SiteStatus().SerializeAsString());
    } else if (const absl::Status status = log_.Add(std::string(key), value, absl::Now());
               !status.ok()) {
      Fail(status.code(), std::string(status.message()));
    }
  }
  horizon_ = std::max(horizon_, HighestHorizon(keys, options_.log_prefix).slot);
  store_error_.clear();
  has_log_ = true;
  has_work_ = true;
  wakeup_.notify_all();
}

MembershipAgent::~MembershipAgent() { Stop(); }

void MembershipAgent::Abandon(const std::string& why) {
  const Lock lock(mutex_);
  Fail(absl::StatusCode::kAborted, why);
}

std::optional<int> MembershipAgent::lanes_of_run() {
  const Lock lock(mutex_);
  return lanes_of_run_;
}

void MembershipAgent::Stop() {
  Abandon("this site has left the run");
  if (thread_.joinable()) thread_.join();
  store_.reset();
  prober_.Stop();
  links_.reset();  // frees the port for the next run of this process
}

void MembershipAgent::Fail(absl::StatusCode code, std::string message) {
  if (failure_ == absl::StatusCode::kOk) {
    failure_ = code;
    why_failed_ = std::move(message);
  }
  has_work_ = true;
  wakeup_.notify_all();
}

std::vector<int> MembershipAgent::LocalPeers() const {
  std::vector<int> local_peers;
  for (int shard = 0; shard < options_.shards; ++shard) {
    if (shard != options_.name.shard) local_peers.push_back(ProcessOf(options_.name.site, shard));
  }
  return local_peers;
}

std::vector<int> MembershipAgent::PeersIn(const live::Entry& entry) const {
  std::vector<int> peers;
  for (const int site : entry.change().worker()) {
    if (site != options_.name.site) peers.push_back(ProcessOf(site));
  }
  return peers;
}

bool MembershipAgent::IsDone(int site) const {
  const live::Entry::Place& place = latest().place().at(site);
  return static_cast<int>(log_.done({site, place.job()}).size()) == options_.shards;
}

void MembershipAgent::Put(const std::string& key, const std::string& value) {
  if (log_.Has(key) || !sent_.emplace(key, value).second) return;
  if (is_alone_) {
    log_.Add(key, value, absl::Now()).IgnoreError();
  } else {
    unsent_.emplace(key, value);
  }
  has_work_ = true;
  wakeup_.notify_all();
}

void MembershipAgent::Run() {
  Lock lock(mutex_);
  while (failure_ == absl::StatusCode::kOk) {
    has_work_ = false;
    while (has_log_ && failure_ == absl::StatusCode::kOk && Advance(&lock)) wakeup_.notify_all();
    const StoreKeys keys = std::exchange(unsent_, {});
    lock.unlock();
    for (const auto& [key, value] : keys) store_->Put(options_.log_prefix + key, value);
    lock.lock();
    const auto probe = absl::ToChronoMilliseconds(options_.rules.probe_interval);
    wakeup_.wait_for(lock, has_reported_ ? std::min(kTick, probe) : kTick,
                     [this] { return has_work_; });
  }
  CloseLink(&lock);
  wakeup_.notify_all();
}

// Returns whether something has changed.
bool MembershipAgent::Advance(Lock* lock) {
  const bool has_place = role_ == Role::kMember || role_ == Role::kLearner;
  if (IsLeaveBlocked()) ContinueAlone();
  if (!has_place && change_ < horizon_) change_ = log_.EntryFrom(change_).value_or(change_);
  if (slot().entry) {
    // A site's processes learn from these reports at which step they all stop.
    if (has_place && !has_reported_) SuspendAndReport(lock);
    Adopt(*slot().entry, lock);
    return true;
  }
  if (!has_place && (role_ != Role::kApplicant || IsBackingOff())) return false;
  if (!slot().alarm) {
    if (const auto alarm = WantedAlarm()) {
      Put(LogKey(change(), "alarm"), alarm->SerializeAsString());
    }
    return false;
  }
  if (has_reported_) {
    prober_.ProbeReachability(change(), role_ == Role::kMember);
    Propose();
    return false;
  }
  if (MayDeferReport()) {
    prober_.ProbeReachability(change(), role_ == Role::kMember);
    if (counters_.ended != counters_.begun) Put(LogKey(change(), "busy"), "1");
    if (counters_.ended != counters_.begun || AwaitsProbes()) return false;
  }
  SuspendAndReport(lock);
  return true;
}

// Backing off spares training members needless changes. If they are too few to train, it is cut
// short, because the sites that cannot reach them must all report in the same change.
bool MembershipAgent::IsBackingOff() const {
  if (has_reported_ || absl::Now() >= next_try_) return false;
  const int members = latest().change().worker_size();
  const bool are_stalled = members > 0 && members < options_.rules.min_workers;
  return !slot().alarm || !(are_stalled || slot().reports.count(job()) > 0);
}

// Probing a port that drops packets is slow, so members keep training until the probes end.
bool MembershipAgent::AwaitsProbes() const {
  return slot().alarm->applies() && !IsApplicantProbed(log_, change(), options_.name.shard) &&
         absl::Now() - slot().first_update < 1.5 * options_.rules.reachability_timeout();
}

live::Alarm MembershipAgent::OwnAlarm() const {
  live::Alarm alarm;
  alarm.set_by(options_.name.site);
  alarm.set_job(options_.name.job);
  alarm.set_address(links_->address());
  return alarm;
}

std::optional<live::Alarm> MembershipAgent::WantedAlarm() const {
  live::Alarm alarm = OwnAlarm();
  if (role_ == Role::kApplicant) {
    alarm.set_applies(true);
    alarm.set_is_calm(true);
    return alarm;
  }
  if (is_done_) return std::nullopt;
  const live::Entry& entry = latest();
  if (role_ == Role::kLearner) {
    // A learner suspects nobody, because its connection failures say little about the members.
    const auto& caught_up = log_.slot(entry.place().at(options_.name.site).feed()).caught_up;
    const bool has_caught_up = !IsMemberBy(entry, options_.name.site) &&
                               caught_up.count(job()) > 0 &&
                               static_cast<int>(caught_up.at(job()).size()) == options_.shards;
    alarm.set_is_calm(true);
    alarm.set_applies(!is_alarmed_);
    return is_alarmed_ || has_caught_up ? std::optional(alarm) : std::nullopt;
  }
  std::set<int> suspects = suspects_;
  for (const int site : entry.change().worker()) {  // A site may end its loop before the others.
    const auto& done = log_.done({site, entry.place().at(site).job()});
    const auto own = done.find(options_.name.shard);
    if (own == done.end()) continue;
    if (own->second.step() < step_ || own->second.averages() < counters_.begun)
      suspects.insert(site);
  }
  const bool requests_stop = stop_reason_ != 0 && entry.wish().count(options_.name.site) == 0;
  if (!is_alarmed_ && suspects.empty() && !requests_stop) return std::nullopt;
  alarm.set_cause(cause_);
  if (cause_ == live::Alarm::LATE) alarm.set_limit(exceeded_limit_);
  alarm.mutable_suspect()->Add(suspects.begin(), suspects.end());
  const auto is_member = [&](int site) { return IsMemberBy(entry, site); };
  alarm.set_is_calm(suspects.empty() ? !is_alarmed_ : absl::c_none_of(suspects, is_member));
  return alarm;
}

// An alarm that is not urgent lets the transaction in flight finish. That ends once any member has
// reported, because the others then lose little by suspending their exchanges.
bool MembershipAgent::MayDeferReport() const {
  if (role_ != Role::kMember || !slot().alarm->is_calm()) return false;
  const auto is_member = [this](int site) { return IsMemberBy(latest(), site); };
  if (is_alarmed_ && (suspects_.empty() || absl::c_any_of(suspects_, is_member))) return false;
  for (const auto& [job, shards] : slot().reports) {
    if (shards.begin()->second.is_member()) return false;
  }
  return true;
}

void MembershipAgent::CloseLink(Lock* lock) {
  is_open_ = false;
  if (const std::shared_ptr<LiveLink> link = std::move(link_)) {
    lock->unlock();
    link->Close();
    lock->lock();
  }
  is_alarmed_ = false;
  suspects_.clear();
  cause_ = live::Alarm::UNREACHABLE;
}

void MembershipAgent::SuspendAndReport(Lock* lock) {
  live::Report report;
  report.set_address(links_->address());
  report.set_shards(options_.shards);
  report.mutable_agreement()->insert(options_.agreement.begin(), options_.agreement.end());
  report.set_is_member(role_ == Role::kMember);
  report.set_held(counters_.held);
  report.set_cut(counters_.cut);
  report.set_waits(applied_ < change() ? 0 : counters_.waits.next);
  report.set_wish(stop_reason_);
  report.set_note(join_state_.note.empty() ? options_.note : join_state_.note);
  report.set_promise(promise_);
  report.set_step(counters_.is_overwritten && !options_.rules.has_checkpoints ? -1
                                                                              : join_state_.step);
  report.set_state(join_state_.state);
  report.set_frozen(join_state_.frozen);
  report.set_feed(counters_.transfer_id);
  report.set_fed(counters_.received_pieces);
  report.set_made(step_ + 1);
  *report.mutable_origin() = origin_;
  report.set_is_shut_out(absl::Now() - shut_out_since_ >= options_.rules.silence);
  report.set_run_name(options_.run_name);
  report.set_total(total_);
  report.set_never_idles(never_idles_);
  report.set_site_name(options_.site_name);
  report.set_protocol(kSiteProtocol);
  *report.mutable_lanes() = options_.lanes;
  if (options_.name.shard == 0) {
    report.mutable_property()->Add(properties_.begin(), properties_.end());
    *report.add_property() = VersionProperty();
  }
  has_reported_ = true;
  CloseLink(lock);
  const int64_t number = change();
  lock->unlock();
  auto link = links_->Open(number, [this](int process) {
    const Lock lock(mutex_);
    if (process >= 0 && cause_ != live::Alarm::OUT_OF_STEP) {
      suspects_.insert(process / options_.shards);
    }
    is_alarmed_ = true;
    has_work_ = true;
    wakeup_.notify_all();
  });
  lock->lock();
  if (!link.ok()) {
    const bool is_final = absl::IsFailedPrecondition(link.status());
    return Fail(is_final ? link.status().code() : absl::StatusCode::kUnavailable,
                std::string(link.status().message()));
  }
  link_ = *std::move(link);
  Put(LogKey(number, "report", options_.name), report.SerializeAsString());
}

void MembershipAgent::Propose() {
  // While the store does not answer, a missing report says nothing.
  if (!log_.Has(LogKey(change(), "report", options_.name))) return;
  const absl::Time now = absl::Now();
  const absl::Time as_of = is_alone_ ? now + options_.rules.silence : now;  // Nobody will report.
  const auto entry = Decide(log_, change(), options_.rules, prober_.gone(), as_of, &pending_);
  if (absl::c_linear_search(pending_.too_late, options_.name.site)) {
    return Fail(absl::StatusCode::kAborted, MissedEndText(RunAfter(log_, change() - 1)));
  }
  if (entry) return Put(LogKey(change(), "entry"), entry->SerializeAsString());
  prober_.ProbeLiveness(change(), pending_.awaited);
}

void MembershipAgent::Connect(const live::Entry& entry, Lock* lock) {
  const std::shared_ptr<LiveLink> link = link_;
  std::vector<std::string> addresses(link->processes());
  std::vector<int> watched = LocalPeers();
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

void MembershipAgent::Adopt(const live::Entry& entry, Lock* lock) {
  const auto place = entry.place().find(options_.name.site);
  const bool is_named = place != entry.place().end() && place->second.job() == options_.name.job;
  if (failure_ != absl::StatusCode::kOk) return;
  if (is_named && has_reported_) {
    Connect(entry, lock);
    WarnOfDifferences(entry);
  } else {
    CloseLink(lock);
  }
  if (entry.starts_run()) {
    last_start_ = change_;
    history_.clear();
  }
  history_.push_back(entry.change());
  ++change_;
  if (is_named && has_reported_) {
    is_alarmed_ |= is_alone_ && entry.place_size() > 1;
    is_open_ = true;
    closed_port_.clear();
    shut_out_since_ = absl::InfiniteFuture();
    for (const std::string& news : entry.news()) reporter_.Notify(news);
    if (place->second.has_donor()) {
      role_ = Role::kLearner;
    } else if (entry.starts_run()) {
      BecomeMember(change() - 1, 0);
      applied_ = change() - 1;
    } else {
      counters_.held = entry.held();
      counters_.cut = entry.change().cut();
    }
  } else if (has_reported_) {
    HandleExclusion(entry);
  }
  if (has_reported_) {
    has_reported_ = false;
    MoveHorizon();
  }
  for (auto key = sent_.begin(); key != sent_.end();) {
    key = log_.Has(key->first) ? sent_.erase(key) : std::next(key);
  }
  pending_ = {};
  prober_.EndChange();
}

void MembershipAgent::WarnOfDifferences(const live::Entry& entry) {
  const std::map<int, JobReport> reports = JobReportsOf(log_, change());
  if (options_.name.shard != 0 || reports.count(options_.name.site) == 0) return;
  for (const auto& [site, report] : reports) {
    if (site == options_.name.site || entry.place().count(site) == 0) continue;
    const auto [lower, higher] = std::minmax(site, options_.name.site);
    for (const PropertyDifference& difference : CompareProperties(
             higher, *reports.at(higher).shards[0], lower, *reports.at(lower).shards[0])) {
      reporter_.NotifyOnce(difference.text);
    }
  }
}

void MembershipAgent::MoveHorizon() {
  if (change() % kSlotsBetweenHorizons != 0 || options_.name.shard != 0) return;
  std::set<int64_t> needed = {last_start_};
  for (const auto& [site, place] : latest().place()) {
    if (place.has_donor()) needed.insert(place.feed());
  }
  Put(HorizonKey(change() - kSlotsKept), absl::StrJoin(needed, " "));
}

void MembershipAgent::HandleExclusion(const live::Entry& entry) {
  const int site = options_.name.site;
  const auto place = entry.place().find(site);
  if (const auto refusal = entry.refusal().find(options_.name.job);
      refusal != entry.refusal().end()) {
    Fail(role_ == Role::kMember ? absl::StatusCode::kAborted : absl::StatusCode::kInvalidArgument,
         refusal->second);
  } else if (entry.lanes().count(options_.name.job) > 0) {
    lanes_of_run_ = entry.lanes().at(options_.name.job);
    Fail(absl::StatusCode::kAborted, absl::StrCat("the run has ", *lanes_of_run_, " lanes"));
  } else if (place != entry.place().end() && place->second.job() > options_.name.job &&
             role_ != Role::kApplicant) {
    Fail(absl::StatusCode::kAborted, absl::StrCat("a later job has taken the place of site ", site,
                                                  "; each job needs a folder of its own"));
  }
  const absl::Time now = absl::Now();
  const auto closed = entry.closed_port().find(options_.name.job);
  const bool is_shut_out = closed != entry.closed_port().end();
  if (is_shut_out || (role_ != Role::kApplicant && !entry.starts_run())) {
    next_try_ = now + backoff_.AfterFailure(now);
  }
  if (is_shut_out) {
    closed_port_ = closed->second;
    shut_out_since_ = std::min(shut_out_since_, now);
    reporter_.Notify(absl::StrCat("site ", site, " is not admitted: ", closed_port_,
                                  ". It tries again in ", absl::ToDoubleSeconds(next_try_ - now),
                                  " s"));
  }
  if (role_ == Role::kLearner) reporter_.ResetWait();
  dropped_by_ = change() - 1;
  role_ = role_ == Role::kMember ? Role::kDropped : Role::kApplicant;
  if (role_ != Role::kDropped) return;
  is_left_behind_ = !entry.starts_run();
  if (is_done_ || failure_ != absl::StatusCode::kOk) return;
  reporter_.Notify(is_left_behind_
                       ? absl::StrCat("site ", site, " was late or out of reach in step ", step_,
                                      ", and the others continue without it; it joins them again (",
                                      entry.reason(), ")")
                       : absl::StrCat(entry.reason(), " at step ", entry.change().at_step(),
                                      "; site ", site, " was in step ", step_,
                                      ", and asks to join"));
}

}  // namespace starling
