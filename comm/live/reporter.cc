#include "comm/live/reporter.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace starling {

bool Reporter::is_member() const {
  return absl::c_all_of(shards, [](const live::Report* one) { return one->is_member(); });
}

int64_t Reporter::step() const {
  const int64_t first = shards[0]->step();
  const auto agrees = [&](const live::Report* one) { return one->step() == first; };
  return absl::c_all_of(shards, agrees) ? first : -1;
}

StateKind Reporter::kind(const live::Run& run) const {
  StateKind least = step() < 0 ? StateKind::kLost : StateKind::kOfRun;
  for (const live::Report* shard : shards) least = std::min(least, KindOf(*shard, run));
  return least;
}

bool Reporter::has_parted() const {
  return absl::c_any_of(shards, [](const live::Report* one) {
    return one->origin().parting() != live::Origin::WITH_RUN;
  });
}

bool Reporter::Equals(const Reporter& other,
                      const std::string& (live::Report::*digest)() const) const {
  return absl::c_equal(shards, other.shards, [&](const live::Report* a, const live::Report* b) {
    return (a->*digest)() == (b->*digest)();
  });
}

std::string Reporter::Disagreement(const Reporter& lead) const {
  if (shards[0]->greets() != lead.shards[0]->greets()) return "the version of Starling";
  if (NeedsLanesOf(lead)) return "";
  std::set<std::string> all;  // One may only follow from another.
  const auto compare = [&all](const live::Report& one, const live::Report& other) {
    for (const auto& [what, value] : one.agreement()) {
      const auto found = other.agreement().find(what);
      if (found == other.agreement().end() || found->second != value) all.insert(what);
    }
  };
  for (size_t shard = 0; shard < std::min(shards.size(), lead.shards.size()); ++shard) {
    compare(*shards[shard], *lead.shards[shard]);
    compare(*lead.shards[shard], *shards[shard]);
  }
  if (all.empty() && shards.size() != lead.shards.size()) return "the number of processes";
  return absl::StrJoin(all, " and in ");
}

bool Reporter::NeedsLanesOf(const Reporter& lead) const {
  const live::Lanes &own = shards[0]->lanes(), &leads = lead.shards[0]->lanes();
  return !own.settings().empty() && own.settings() == leads.settings() &&
         own.count() != leads.count();
}

bool Reporter::OwesGreeting(const Reporter& other) const {
  if (site == other.site || !shards[0]->greets() || (is_member() && other.is_member()))
    return false;
  if (absl::c_linear_search(page->alarm->suspect(), other.site)) return false;
  const auto common = static_cast<int>(std::min(shards.size(), other.shards.size()));
  for (int shard = 0; shard < common; ++shard) {
    if (page->reaches.count(std::tie(job, other.job, shard)) == 0) return true;
  }
  return false;
}

std::string Reporter::ClosedPortOf(const Reporter& other) const {
  for (int shard = 0; shard < static_cast<int>(other.shards.size()); ++shard) {
    const auto found = page->reaches.find(std::tie(job, other.job, shard));
    if (found == page->reaches.end() || found->second) continue;
    const std::string& address = other.shards[shard]->address();  // ends with its machine's name
    return absl::StrCat("site ", site, " cannot connect to site ", other.site, " at ",
                        address.substr(0, address.rfind(':')));
  }
  return "";
}

std::map<int, Reporter> ReportersOf(const Ledger& ledger, int64_t change) {
  std::map<int, Reporter> reporters;
  const Ledger::Page& page = ledger.page(change);
  for (const auto& [job, shards] : page.reports) {  // A later job replaces an earlier one.
    reporters.erase(job.first);
    if (static_cast<int>(shards.size()) != shards.begin()->second.shards()) continue;
    if (ledger.done(job).size() == shards.size()) continue;
    Reporter& reporter = reporters[job.first] = {&page, job.first, job.second, {}};
    for (const auto& [shard, report] : shards) reporter.shards.push_back(&report);
  }
  return reporters;
}

std::map<std::string, std::string> AddressesToGreet(const Ledger& ledger, int64_t change,
                                                    const ProcessName& own, bool is_member) {
  const std::map<int, Reporter> reporters = ReportersOf(ledger, change);
  if (reporters.count(own.site) > 0 && !reporters.at(own.site).is_member()) is_member = false;
  const auto is_greeted = [&](int site, size_t shards) {
    return site != own.site && own.shard < static_cast<int>(shards) &&
           !absl::c_linear_search(ledger.page(change).alarm->suspect(), site);
  };
  std::map<std::string, std::string> addresses;
  for (const auto& [site, other] : reporters) {
    if (!is_greeted(site, other.shards.size()) || (is_member && other.is_member())) continue;
    addresses[other.job] = other.shards[own.shard]->address();
  }
  if (is_member || change == 0) return addresses;
  // The members report only after the greetings.
  for (const auto& [site, place] : ledger.page(change - 1).entry->place()) {
    if (reporters.count(site) > 0 || !is_greeted(site, place.address_size())) continue;
    if (ledger.done({site, place.job()}).empty()) addresses[place.job()] = place.address(own.shard);
  }
  return addresses;
}

bool IsApplicantGreeted(const Ledger& ledger, int64_t change, int shard) {
  const Ledger::Page& page = ledger.page(change);
  const std::string& applicant = page.alarm->job();
  return absl::c_all_of(ledger.page(change - 1).entry->place(), [&](const auto& place) {
    const std::string& job = place.second.job();
    return place.first == page.alarm->by() || !ledger.done({place.first, job}).empty() ||
           (page.reaches.count(std::tie(job, applicant, shard)) > 0 &&
            page.reaches.count(std::tie(applicant, job, shard)) > 0);
  });
}

}  // namespace starling
