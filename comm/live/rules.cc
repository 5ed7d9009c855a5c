#include "comm/live/rules.h"

#include <cstdlib>
#include <numeric>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// These are multiples of the first backoff, so by default a minute and five minutes.
constexpr int kLongestPause = 120, kBackoffResetTime = 600;

// Run numbers are comparable only within one store, and new site folders make a new store.
bool IsOfOtherRun(const live::Report& applicant, const live::Run& run) {
  const live::Origin& own = applicant.origin();
  const live::Origin& runs = run.origin();
  if (own.store().empty()) return false;
  return own.name() != applicant.run_name() ||
         (own.name() == runs.name() && own.store() == runs.store() && own.run() != runs.run());
}

bool IsTurnedOff(const char* variable) {
  const char* const value = std::getenv(variable);
  return value != nullptr && std::string(value) == "0";
}

std::optional<live::Done> PublishedDone(const MembershipLog::Slot& slot, const std::string& name) {
  const auto found = slot.published.find(name);
  live::Done done;
  if (found == slot.published.end() || !done.ParseFromString(found->second)) return std::nullopt;
  return done;
}

void NoteHowMembersStopped(const MembershipLog& log, const MembershipLog::Slot& slot,
                           live::Run* run) {
  if (slot.entry->place().empty()) return;  // A start that has failed changes nothing.
  bool have_all_stopped = true;
  bool is_early_stop = true;
  for (const auto& [site, place] : slot.entry->place()) {
    if (!absl::c_linear_search(run->member(), site)) continue;
    MembershipLog::ByShard<live::Done> records = log.done({site, place.job()});
    if (const auto left = PublishedDone(slot, absl::StrCat(kLeftPrefix, site))) records[0] = *left;
    have_all_stopped &= !records.empty();
    for (const auto& [shard, done] : records) {
      const int64_t steps = done.step() + 1;
      (*run->mutable_stopped_at())[site] = steps;
      run->set_reached(std::max(run->reached(), steps));
      is_early_stop &= done.is_early_stop() && steps == run->reached();
    }
  }
  run->set_have_all_stopped(have_all_stopped);
  run->set_has_stopped_early(have_all_stopped && is_early_stop);
}

}  // namespace

bool AwaitsAbsentSites() { return !IsTurnedOff("STARLING_AWAIT_SITES"); }

ChangeRules ChangeRules::OfSites(int sites, int min_workers, double timeout_seconds) {
  ChangeRules rules;
  rules.first_sites.resize(sites);
  std::iota(rules.first_sites.begin(), rules.first_sites.end(), 0);
  rules.min_workers = min_workers;
  rules.timeout = absl::Seconds(timeout_seconds);
  rules.furthest_wins = true;
  rules.awaits_members = !IsTurnedOff("STARLING_AWAIT_MEMBERS");
  rules.awaits_absent_sites = AwaitsAbsentSites();
  return rules;
}

absl::Duration RetryBackoff::AfterFailure(absl::Time now) {
  const bool is_first = now - failed_ > kBackoffResetTime * first_;
  failed_ = now;
  pause_ = is_first ? absl::ZeroDuration() : std::clamp(2 * pause_, first_, kLongestPause * first_);
  return pause_;
}

std::vector<int> SitesOutOfStep(const std::map<int, uint64_t>& calls,
                                const std::set<int>& stopping) {
  std::map<uint64_t, int> sizes;
  for (const auto& [site, call] : calls) {
    if (stopping.count(site) == 0) ++sizes[call];
  }
  const auto weight = [&](uint64_t call) { return std::pair(sizes[call], call % 2 == 0); };
  uint64_t best = calls.begin()->second;
  for (const auto& [site, call] : calls) best = weight(call) > weight(best) ? call : best;
  std::vector<int> others;
  for (const auto& [site, call] : calls) {
    if (call != best) others.push_back(site);
  }
  return others;
}

live::Run RunAfter(const MembershipLog& log, int64_t change) {
  if (change < 0) return {};
  const live::Entry& entry = *log.slot(change).entry;
  live::Run run = entry.run();
  for (const auto& [site, place] : entry.place()) {
    for (const auto& [shard, done] : log.done({site, place.job()})) {
      if (!log.slot(change).tells_stop_from_end) return {};
      run.set_reached(std::max(run.reached(), done.step() + 1));
      run.set_passed(std::max(run.passed(), done.step() + 1));
      if (done.is_end() && done.step() + 1 >= run.total()) run.set_ended_at(done.step() + 1);
    }
  }
  NoteHowMembersStopped(log, log.slot(change), &run);
  if (const auto finished = PublishedDone(log.slot(change), kFinishedKey)) {
    run.set_reached(std::max(run.reached(), finished->step() + 1));
    run.set_ended_at(finished->step() + 1);
  }
  return run;
}

bool IsFinalState(const live::Origin& origin, int64_t steps, const live::Run& run) {
  return IsOfLastStart(origin, run) && origin.parting() == live::Origin::WITH_RUN &&
         run.total() > 0 && steps >= std::max(run.total(), run.reached());
}

bool IsOfLastStart(const live::Origin& origin, const live::Run& run) {
  return !origin.store().empty() && origin.store() == run.origin().store() &&
         origin.start() == run.origin().start();
}

StateKind KindOf(const live::Report& applicant, const live::Run& run) {
  if (applicant.step() <= 0) return applicant.step() < 0 ? StateKind::kLost : StateKind::kEmpty;
  const live::Origin::Parting parting = applicant.origin().parting();
  if (parting == live::Origin::DROPPED) return StateKind::kMadeAlone;
  if (IsOfOtherRun(applicant, run)) return StateKind::kOfOtherRun;
  // If all sites left during the same transaction, one of their states must count as the run's.
  const bool is_passed = parting == live::Origin::LEFT &&
                         (applicant.step() <= run.passed() || applicant.step() < run.reached());
  return is_passed ? StateKind::kMadeAlone : StateKind::kOfRun;
}

bool HasMissedEnd(const std::string& name, int64_t end, int64_t step, bool wants_more_steps) {
  return !wants_more_steps && step <= end && (step != 0 || !name.empty());
}

bool HasMissedEnd(const live::Report& applicant, const live::Run& run) {
  const std::string& name = run.origin().name();
  if (!run.has_ended_at() || applicant.run_name() != name) return false;
  const int64_t step = IsOfOtherRun(applicant, run) ? 0 : applicant.step();
  return HasMissedEnd(name, run.ended_at(), step,
                      applicant.total() == 0 || applicant.total() > run.ended_at());
}

}  // namespace starling
