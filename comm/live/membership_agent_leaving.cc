// The methods of MembershipAgent with which a process records its last step and leaves the run.
#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/live/membership_agent.h"

namespace starling {

void MembershipAgent::NoteEnd() {
  const Lock lock(mutex_);
  is_end_ = true;
}

void MembershipAgent::NoteFinalStep(int64_t steps) {
  const Lock lock(mutex_);
  final_steps_ = steps;
}

void MembershipAgent::Finish() {
  Lock lock(mutex_);
  if (role_ == Role::kOutside && final_steps_ > 0) ReportFinalState(&lock);
  if (role_ != Role::kMember) return;
  is_done_ = true;
  live::Done done;
  done.set_step(step_);
  done.set_is_end(is_end_ || (total_ > 0 && step_ + 1 >= total_));
  done.set_is_early_stop(!done.is_end() && final_steps_ == step_ + 1);
  done.set_averages(counters_.begun);
  done.set_promise(promise_);
  const std::string key = LogKey(change() - 1, "done", options_.name);
  Put(key, done.SerializeAsString());
  const bool do_all_stop = done.is_end() || done.is_early_stop() || !latest().wish().empty();
  const bool stops_alone = options_.finishes_step && !do_all_stop;
  AwaitPeers(key, stops_alone, &lock);
  if (!stops_alone) return;
  // The store may end with this job, and the others could then not decide the change.
  const auto is_decided = [this] {
    const auto is_done = [this](int site) { return IsDone(site); };
    return role_ != Role::kMember || !slot().alarm ||
           absl::c_all_of(latest().change().worker(), is_done);
  };
  Await(options_.rules.long_wait, is_decided, &lock);
}

// A record under "done" would claim that this site has made its last step with the others.
void MembershipAgent::RecordLeavingInWait(Lock* lock) {
  if (role_ != Role::kMember || !store_error_.empty()) return;
  live::Done done;
  done.set_step(step_);
  const std::string name = absl::StrCat(kLeftPrefix, options_.name.site);
  const std::string key = LogKey(change() - 1, name.c_str());
  Put(key, done.SerializeAsString());
  // The site has yet to save, so the store gets little time.
  Await(
      options_.rules.long_wait / 5, [&] { return log_.Has(key); }, lock);
}

// The store misses the end if it is down then, or if a job is killed between its save and its exit.
void MembershipAgent::ReportFinalState(Lock* lock) {
  if (options_.name.shard != 0 || origin_.store().empty()) return;
  if (!Await(
          options_.rules.long_wait, [this] { return has_log_ && !log_.EntryFrom(change()); }, lock))
    return;
  const live::Run run = RunAfter(log_, change() - 1);
  if (run.has_ended_at() || !IsFinalState(origin_, final_steps_, run)) return;
  live::Done done;
  done.set_step(final_steps_ - 1);
  const std::string key = LogKey(change() - 1, kFinishedKey);
  Put(key, done.SerializeAsString());
  Await(
      options_.rules.long_wait, [&] { return log_.Has(key); }, lock);
}

bool MembershipAgent::Await(absl::Duration timeout, absl::FunctionRef<bool()> has_happened,
                            Lock* lock) {
  const absl::Time deadline = absl::Now() + timeout;
  while (!has_happened()) {
    if (failure_ != absl::StatusCode::kOk || absl::Now() > deadline) return false;
    wakeup_.wait_for(*lock, kTick);
  }
  return true;
}

// A change costs a lagging peer nothing, because it holds the results that this site has used.
bool MembershipAgent::MayLeaveLaggingPeers() const {
  const int own = options_.name.site;
  if (options_.gossips || !IsDone(own)) return false;  // Gossip would lapse.
  const auto is_from_here = [own](const Faults::Change::Join& join) { return join.donor() == own; };
  const bool have_joiners_arrived =
      applied_ == change() && counters_.ended > counters_.begun_at_change;
  return have_joiners_arrived || absl::c_none_of(latest().change().join(), is_from_here);
}

// After an alarm no peer needs this site, because all hold the results that it has used. The
// site's other processes need this one's reports until they are done. They also disconnect in
// order to report, so only a closed port shows that one has crashed.
void MembershipAgent::AwaitPeers(const std::string& done_key, bool stops_alone, Lock* lock) {
  const ChangeRules& rules = options_.rules;
  const int own = options_.name.site;
  bool has_lost_local_peer = false;
  const auto may_leave = [&] {
    const auto has_left = [&](int site) {
      return IsDone(site) || (site == own ? has_lost_local_peer : suspects_.count(site) > 0);
    };
    return role_ != Role::kMember ||
           (has_left(own) &&
            (slot().alarm || absl::c_all_of(latest().change().worker(), has_left)));
  };
  for (const absl::Time begin = absl::Now(); failure_ == absl::StatusCode::kOk && !may_leave();) {
    const absl::Duration waited = absl::Now() - begin;
    if (waited > (log_.Has(done_key) ? rules.timeout : rules.silence)) return;
    if (stops_alone && waited > rules.joint_stop_window() && MayLeaveLaggingPeers()) {
      Put(LogKey(change(), "alarm"), OwnAlarm().SerializeAsString());
    }
    const bool should_probe = !IsDone(own) && (suspects_.count(own) > 0 || slot().alarm);
    const auto& addresses = latest().place().at(own).address();  // Entries never change.
    wakeup_.wait_for(*lock, kTick);
    lock->unlock();
    const bool is_interrupted = !options_.interruption().ok();
    const auto is_refused = [this](const std::string& one) { return links_->IsRefused(one); };
    has_lost_local_peer =
        has_lost_local_peer || (should_probe && absl::c_any_of(addresses, is_refused));
    lock->lock();
    if (is_interrupted) Fail(absl::StatusCode::kAborted, "this site has left the run");
  }
}

}  // namespace starling
