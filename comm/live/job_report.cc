#include "comm/live/job_report.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace starling {

bool JobReport::is_member() const {
  return absl::c_all_of(shards, [](const live::Report* one) { return one->is_member(); });
}

int64_t JobReport::step() const {
  const int64_t first = shards[0]->step();
  const auto agrees = [&](const live::Report* one) { return one->step() == first; };
  return absl::c_all_of(shards, agrees) ? first : -1;
}

StateKind JobReport::kind(const live::Run& run) const {
  StateKind least = step() < 0 ? StateKind::kLost : StateKind::kOfRun;
  for (const live::Report* shard : shards) least = std::min(least, KindOf(*shard, run));
  return least;
}

bool JobReport::has_diverged() const {
  return absl::c_any_of(shards, [](const live::Report* one) {
    return one->origin().parting() != live::Origin::WITH_RUN;
  });
}

bool JobReport::Equals(const JobReport& other,
                       const std::string& (live::Report::*digest)() const) const {
  return absl::c_equal(shards, other.shards, [&](const live::Report* a, const live::Report* b) {
    return (a->*digest)() == (b->*digest)();
  });
}

std::string JobReport::Disagreement(const JobReport& reference) const {
  if (NeedsLanesOf(reference)) return "";
  // All are listed, because one difference may merely follow from another.
  std::set<std::string> all;
  const auto compare = [&](const live::Report& one, const live::Report& other) {
    for (const auto& [what, value] : one.agreement()) {
      const auto found = other.agreement().find(what);
      if (found == other.agreement().end() || found->second != value) all.insert(what);
    }
  };
  for (size_t shard = 0; shard < std::min(shards.size(), reference.shards.size()); ++shard) {
    compare(*shards[shard], *reference.shards[shard]);
    compare(*reference.shards[shard], *shards[shard]);
  }
  if (all.empty() && shards.size() != reference.shards.size()) return "the number of processes";
  return absl::StrJoin(all, " and in ");
}

bool JobReport::NeedsLanesOf(const JobReport& reference) const {
  const live::Lanes& own = shards[0]->lanes();
  const live::Lanes& of_reference = reference.shards[0]->lanes();
  const bool fits = own.settings() == of_reference.settings();
  return !own.settings().empty() && fits && own.count() != of_reference.count();
}

bool JobReport::HasPendingProbe(const JobReport& other) const {
  if (site == other.site || (is_member() && other.is_member())) return false;
  if (absl::c_linear_search(slot->alarm->suspect(), other.site)) return false;
  const auto common = static_cast<int>(std::min(shards.size(), other.shards.size()));
  for (int shard = 0; shard < common; ++shard) {
    if (slot->reaches.count(std::tie(job, other.job, shard)) == 0) return true;
  }
  return false;
}

std::string JobReport::ClosedPortOf(const JobReport& other) const {
  for (int shard = 0; shard < static_cast<int>(other.shards.size()); ++shard) {
    const auto found = slot->reaches.find(std::tie(job, other.job, shard));
    if (found == slot->reaches.end() || found->second) continue;
    const std::string& address = other.shards[shard]->address();  // ends with its machine's name
    return absl::StrCat("site ", site, " cannot connect to site ", other.site, " at ",
                        address.substr(0, address.rfind(':')));
  }
  return "";
}

std::map<int, JobReport> JobReportsOf(const MembershipLog& log, int64_t change) {
  std::map<int, JobReport> job_reports;
  const MembershipLog::Slot& slot = log.slot(change);
  for (const auto& [job, shards] : slot.reports) {  // A later job replaces an earlier one.
    job_reports.erase(job.first);
    if (static_cast<int>(shards.size()) != shards.begin()->second.shards()) continue;
    if (log.done(job).size() == shards.size()) continue;
    JobReport& job_report = job_reports[job.first];
    job_report = {&slot, job.first, job.second, {}};
    for (const auto& [shard, report] : shards) job_report.shards.push_back(&report);
  }
  return job_reports;
}

std::map<std::string, std::string> AddressesToProbe(const MembershipLog& log, int64_t change,
                                                    const ProcessName& own, bool is_member) {
  const std::map<int, JobReport> job_reports = JobReportsOf(log, change);
  if (job_reports.count(own.site) > 0 && !job_reports.at(own.site).is_member()) is_member = false;
  const auto needs_probe = [&](int site, size_t shards) {
    return site != own.site && own.shard < static_cast<int>(shards) &&
           !absl::c_linear_search(log.slot(change).alarm->suspect(), site);
  };
  std::map<std::string, std::string> addresses;
  for (const auto& [site, other] : job_reports) {
    if (!needs_probe(site, other.shards.size()) || (is_member && other.is_member())) continue;
    addresses[other.job] = other.shards[own.shard]->address();
  }
  if (is_member || change == 0) return addresses;
  // Members report only after the probes, so their addresses come from the previous entry.
  for (const auto& [site, place] : log.slot(change - 1).entry->place()) {
    if (job_reports.count(site) > 0 || !needs_probe(site, place.address_size())) continue;
    if (log.done({site, place.job()}).empty()) addresses[place.job()] = place.address(own.shard);
  }
  return addresses;
}

bool IsApplicantProbed(const MembershipLog& log, int64_t change, int shard) {
  const MembershipLog::Slot& slot = log.slot(change);
  const std::string& applicant = slot.alarm->job();
  return absl::c_all_of(log.slot(change - 1).entry->place(), [&](const auto& place) {
    const std::string& job = place.second.job();
    return place.first == slot.alarm->by() || !log.done({place.first, job}).empty() ||
           (slot.reaches.count(std::tie(job, applicant, shard)) > 0 &&
            slot.reaches.count(std::tie(applicant, job, shard)) > 0);
  });
}

}  // namespace starling
