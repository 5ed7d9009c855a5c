#include "comm/live/decision.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// A job of which all processes have reported.
struct Reporter {
  std::string job;
  std::vector<const live::Report*> shards;

  bool is_member() const {
    return absl::c_all_of(shards, [](const live::Report* one) { return one->is_member(); });
  }
  int64_t step() const {
    const int64_t first = shards[0]->step();
    const auto agrees = [&](const live::Report* one) { return one->step() == first; };
    return absl::c_all_of(shards, agrees) ? first : -1;
  }
  bool Equals(const Reporter& other, const std::string& (live::Report::*digest)() const) const {
    return absl::c_equal(shards, other.shards, [&](const live::Report* a, const live::Report* b) {
      return (a->*digest)() == (b->*digest)();
    });
  }
};

// Returns in what `site` differs from `lead`, or "".
std::string Disagreement(const Reporter& site, const Reporter& lead) {
  if (site.shards.size() != lead.shards.size()) return "the number of processes";
  std::string first;
  for (size_t shard = 0; shard < site.shards.size() && first.empty(); ++shard) {
    const auto& own = site.shards[shard]->agreement();
    for (const auto& [what, value] : lead.shards[shard]->agreement()) {
      const auto found = own.find(what);
      if (found != own.end() && found->second == value) continue;
      if (first.empty() || what < first) first = what;
    }
  }
  return first;
}

class Decision {
 public:
  Decision(const Ledger& ledger, int64_t change, const ChangeRules& rules)
      : ledger_(ledger),
        change_(change),
        rules_(rules),
        page_(ledger.page(change)),
        last_(change > 0 ? *ledger.page(change - 1).entry : live::Entry::default_instance()) {
    for (const auto& [job, shards] : page_.reports) {  // A later job replaces an earlier one.
      newest_[job.first] = job.second;
      reporters_.erase(job.first);
      if (static_cast<int>(shards.size()) != shards.begin()->second.shards()) continue;
      if (ledger.done(job).size() == shards.size()) continue;
      Reporter& reporter = reporters_[job.first];
      reporter.job = job.second;
      for (const auto& [shard, report] : shards) reporter.shards.push_back(&report);
    }
  }

  std::optional<live::Entry> Make(const std::set<std::string>& gone, absl::Time now,
                                  std::vector<int>* awaited) {
    std::vector<int> survivors = Members(/*suspected=*/false);
    const bool needs_suspects = survivors.empty();
    if (needs_suspects) survivors = Members(/*suspected=*/true);
    *awaited = Missing(gone, needs_suspects);
    const bool are_busy = page_.is_busy && survivors.empty();
    const absl::Duration patience = are_busy ? rules_.timeout : rules_.silence;
    if (!awaited->empty() && now - page_.last_news < patience) return std::nullopt;
    if (!survivors.empty()) return GoOn(survivors);

    awaited->clear();
    for (const int site : rules_.first_sites) {
      if (reporters_.count(site) == 0) awaited->push_back(site);
    }
    const bool are_enough = static_cast<int>(reporters_.size()) >= rules_.min_workers &&
                            now - page_.last_news >= rules_.start_patience;
    if (reporters_.empty() || !(awaited->empty() || are_enough)) return std::nullopt;
    return StartRun();
  }

 private:
  bool IsSuspect(int site) const { return absl::c_linear_search(page_.alarm->suspect(), site); }

  std::vector<int> Members(bool suspected) const {
    std::vector<int> sites;
    for (const auto& [site, reporter] : reporters_) {
      if (reporter.is_member() && IsSuspect(site) == suspected) sites.push_back(site);
    }
    return sites;
  }

  std::vector<int> Missing(const std::set<std::string>& gone, bool with_suspects) const {
    std::set<int> missing;
    for (const auto& [site, place] : last_.place()) {
      const bool is_replaced = newest_.count(site) > 0 && newest_.at(site) != place.job();
      const auto done = static_cast<int>(ledger_.done({site, place.job()}).size());
      if (is_replaced || gone.count(place.job()) > 0 || done == place.address_size()) continue;
      if (reporters_.count(site) == 0 && (with_suspects || !IsSuspect(site))) missing.insert(site);
    }
    const live::Alarm& alarm = *page_.alarm;
    if (alarm.applies() && reporters_.count(alarm.by()) == 0 && gone.count(alarm.job()) == 0) {
      missing.insert(alarm.by());
    }
    return {missing.begin(), missing.end()};
  }

  live::Entry::Place* Place(int site) {
    const Reporter& reporter = reporters_.at(site);
    live::Entry::Place* const place = &(*entry_.mutable_place())[site];
    place->set_job(reporter.job);
    for (const live::Report* shard : reporter.shards) place->add_address(shard->address());
    return place;
  }

  // Returns whether `site` may take part beside `lead`.
  bool Admits(int site, int lead) {
    const Reporter& reporter = reporters_.at(site);
    const int64_t step = entry_.change().at_step();
    // Gossip lets a site get ahead by one mixing for each member between it and the slowest.
    const int64_t lead_in_steps = rules_.interval * (last_.change().worker_size() + 1);
    std::string refusal = Disagreement(reporter, reporters_.at(lead));
    if (!refusal.empty()) {
      refusal = absl::StrCat("site ", site, " and site ", lead, " differ in ", refusal);
    } else if (reporter.step() > step + lead_in_steps) {
      refusal = absl::StrCat(
          "site ", site, " is at step ", reporter.step(), ", and the others train at step ", step,
          ", so joining would discard its progress. Start all sites again to go on from its "
          "checkpoint, or this one without the checkpoint to join them");
    }
    if (!refusal.empty()) (*entry_.mutable_refusal())[reporter.job] = refusal;
    return refusal.empty();
  }

  // Returns the download that `site` can go on with, or null.
  const live::Entry::Place* Download(int site, const std::vector<int>& survivors) const {
    const auto place = last_.place().find(site);
    const bool goes_on = place != last_.place().end() && !IsMemberBy(last_, site) &&
                         place->second.job() == reporters_.at(site).job &&
                         absl::c_linear_search(survivors, place->second.donor());
    return goes_on ? &place->second : nullptr;
  }

  void AddNewcomer(int site, const std::vector<int>& survivors, bool may_catch_up) {
    const Reporter& reporter = reporters_.at(site);
    const live::Entry::Place* const download = Download(site, survivors);
    live::Entry::Place* const place = Place(site);
    place->set_donor(download != nullptr ? download->donor() : survivors[site % survivors.size()]);
    place->set_feed(download != nullptr ? download->feed() : change_);
    for (const live::Report* shard : reporter.shards) {
      place->add_fed(download != nullptr && shard->feed() == place->feed() ? shard->fed() : 0);
    }
    place->set_needs_frozen(!reporter.Equals(reporters_.at(place->donor()), &live::Report::frozen));
    const auto& fed = ledger_.page(place->feed()).fed;
    const auto own = fed.find({site, reporter.job});
    if (may_catch_up && (own == fed.end() || own->second.size() < reporter.shards.size())) return;
    Faults::Change::Join* const join = entry_.mutable_change()->add_join();
    join->set_worker(site);
    join->set_donor(place->donor());
    entry_.mutable_change()->add_worker(site);
  }

  live::Entry Finish(const std::vector<int>& survivors, const std::vector<int>& newcomers,
                     bool may_catch_up) {
    for (const int site : survivors) {
      Place(site);
      entry_.mutable_change()->add_worker(site);
    }
    for (const int site : newcomers) AddNewcomer(site, survivors, may_catch_up);
    absl::c_sort(*entry_.mutable_change()->mutable_worker());
    return entry_;
  }

  live::Entry GoOn(const std::vector<int>& survivors) {
    Faults::Change* const change = entry_.mutable_change();
    change->set_cut(INT64_MAX);
    change->set_at_step(last_.change().at_step());  // which a site that is lost may have promised
    for (const int site : survivors) {
      int shard = 0;
      for (const live::Report* report : reporters_.at(site).shards) {
        change->set_cut(std::min(change->cut(), report->held()));
        change->set_at_step(std::max(change->at_step(), report->promise()));
        Faults::Change::Lapse* const lapse = change->add_lapse();
        lapse->set_worker(site);
        lapse->set_shard(shard++);
        lapse->set_after(report->waits());
      }
    }
    for (const int site : last_.change().worker()) {
      if (!absl::c_linear_search(survivors, site)) change->add_lost(site);
    }
    std::vector<int> newcomers;
    for (const auto& [site, reporter] : reporters_) {
      if (reporter.is_member() || IsSuspect(site)) continue;
      if (Admits(site, survivors[0])) newcomers.push_back(site);
    }
    const bool train_on = static_cast<int>(survivors.size()) >= rules_.min_workers;
    return Finish(survivors, newcomers, rules_.catches_up && train_on);
  }

  live::Entry StartRun() {
    entry_.set_starts_run(true);
    const auto& [lead, latest] = *absl::c_max_element(
        reporters_, [](const auto& a, const auto& b) { return a.second.step() < b.second.step(); });
    entry_.mutable_change()->set_at_step(latest.step());
    entry_.mutable_change()->set_cut(0);
    std::vector<int> survivors, newcomers;
    for (const auto& [site, reporter] : reporters_) {
      if (latest.step() < 0) {
        (*entry_.mutable_refusal())[reporter.job] =
            "all members were lost during this site's download; start again from a checkpoint";
      } else if (Admits(site, lead)) {
        const bool has_state = reporter.step() == latest.step() &&
                               reporter.Equals(latest, &live::Report::state) &&
                               reporter.Equals(latest, &live::Report::frozen);
        (has_state ? survivors : newcomers).push_back(site);
      }
    }
    return Finish(survivors, newcomers, /*may_catch_up=*/false);
  }

  const Ledger& ledger_;
  const int64_t change_;
  const ChangeRules& rules_;
  const Ledger::Page& page_;
  const live::Entry& last_;
  std::map<int, std::string> newest_;  // job, by site
  std::map<int, Reporter> reporters_;  // by site
  live::Entry entry_;
};

}  // namespace

std::optional<live::Entry> Decide(const Ledger& ledger, int64_t change, const ChangeRules& rules,
                                  const std::set<std::string>& gone, absl::Time now,
                                  std::vector<int>* awaited) {
  return Decision(ledger, change, rules).Make(gone, now, awaited);
}

bool IsMemberBy(const live::Entry& entry, int site) {
  return absl::c_linear_search(entry.change().worker(), site);
}

}  // namespace starling
