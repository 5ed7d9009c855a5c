#include "comm/live/decision.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/live/members.h"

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
  std::set<std::string> all;  // One may only follow from another.
  for (size_t shard = 0; shard < site.shards.size(); ++shard) {
    const auto& own = site.shards[shard]->agreement();
    for (const auto& [what, value] : lead.shards[shard]->agreement()) {
      const auto found = own.find(what);
      if (found == own.end() || found->second != value) all.insert(what);
    }
  }
  return absl::StrJoin(all, " and in ");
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
    const live::Alarm& alarm = *page_.alarm;
    suspects_.assign(alarm.suspect().begin(), alarm.suspect().end());
    if (!MayBeCutOff()) return;
    const auto lives = [this](int site) {  // also one that has joined and still downloads
      return reporters_.count(site) > 0 && reporters_.at(site).job == last_.place().at(site).job();
    };
    is_in_doubt_ = !absl::c_all_of(suspects_, lives);
    if (!is_in_doubt_ && !Members(/*suspected=*/true).empty()) suspects_ = {alarm.by()};
  }

  std::optional<live::Entry> Make(const std::set<std::string>& gone, absl::Time now,
                                  std::vector<int>* awaited) {
    if (is_in_doubt_ && now - page_.last_news < rules_.silence / 8) return std::nullopt;
    std::vector<int> survivors = Members(/*suspected=*/false);
    const bool needs_suspects = survivors.empty();
    if (needs_suspects) survivors = Members(/*suspected=*/true);
    *awaited = Missing(gone, needs_suspects);
    const bool are_busy = page_.is_busy && survivors.empty();
    const absl::Duration patience = are_busy ? rules_.timeout : rules_.silence;
    if (!awaited->empty() && now - page_.last_news < patience) return std::nullopt;
    if (!survivors.empty()) {
      GoOn(survivors);
      if (!IsOvertaken()) return entry_;
      entry_.Clear();
      for (const int site : last_.change().worker()) {
        if (reporters_.count(site) > 0 && reporters_.at(site).is_member()) reporters_.erase(site);
      }
      return StartRun();
    }

    awaited->clear();
    for (const int site : rules_.first_sites) {
      if (reporters_.count(site) == 0) awaited->push_back(site);
    }
    if (reporters_.empty()) return std::nullopt;
    // An empty store does not know who else may be further.
    const int64_t step = StepToStartAt();
    const bool are_enough =
        static_cast<int>(reporters_.size()) >= rules_.min_workers &&
        (step >= 0 || !rules_.has_checkpoints) &&
        now - page_.last_news >=
            (step > 0 && change_ > 0 ? rules_.resume_patience : rules_.start_patience);
    return awaited->empty() || are_enough ? std::optional(StartRun()) : std::nullopt;
  }

 private:
  bool IsSuspect(int site) const { return absl::c_linear_search(suspects_, site); }

  // Returns whether the site that has raised the alarm may be the one whose network is broken: it
  // suspects several members, or was at odds with another living site that has not been back since.
  bool MayBeCutOff() const {
    const int by = page_.alarm->by();
    const auto is_member = [this](int site) { return IsMemberBy(last_, site); };
    if (!is_member(by) || suspects_.empty() || !absl::c_all_of(suspects_, is_member)) return false;
    if (suspects_.size() > 1) return true;
    std::set<int> back;
    for (int64_t n = change_ - 1; n > 0 && !ledger_.page(n).entry->starts_run(); --n) {
      const Ledger::Page& page = ledger_.page(n);
      if (!page.alarm) break;
      for (const auto& [job, shards] : page.reports) {
        const int other = job.first;
        const bool has_parted = absl::c_linear_search(page.entry->change().lost(), other) &&
                                shards.begin()->second.is_member();
        if (!has_parted || back.count(other) > 0 || IsSuspect(other)) continue;
        if (page.alarm->by() == by) return true;
      }
      back.insert(page.entry->change().worker().begin(), page.entry->change().worker().end());
    }
    return false;
  }

  bool IsOvertaken() const {
    return rules_.furthest_wins && absl::c_any_of(entry_.place(), [this](const auto& place) {
             return place.second.has_donor() &&
                    reporters_.at(place.first).step() > entry_.change().at_step();
           });
  }

  int64_t StepToStartAt() const {
    int64_t first = 0, latest = -1;
    for (const auto& [site, reporter] : reporters_) {
      first = std::min(first, reporter.step());
      latest = std::max(latest, reporter.step());
    }
    return latest == 0 && rules_.has_checkpoints ? first : latest;
  }

  std::string Misfit(int site, int lead) const {
    const Reporter &own = reporters_.at(site), &leads = reporters_.at(lead);
    const std::string what = Disagreement(own, leads);
    const std::string why =
        rules_.misfit && site != lead
            ? rules_.misfit(site, own.shards[0]->note(), lead, leads.shards[0]->note())
            : "";
    if (what.empty()) return why;
    return absl::StrCat("site ", site, " and site ", lead, " differ in ", what,
                        why.empty() ? "" : ": ", why);
  }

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
    std::string refusal = Misfit(site, lead);
    if (refusal.empty() && !rules_.has_checkpoints && reporter.step() > step + lead_in_steps) {
      refusal = absl::StrCat(
          "site ", site, " is at step ", reporter.step(), ", and the others train at step ", step,
          ", so joining would discard its progress. Start all sites again to resume from its "
          "checkpoint, or this one without the checkpoint to join them");
    }
    if (refusal.empty()) return true;
    // Members that answered another job's alarm may have stopped long ago, with settings that
    // nobody has any more. The site applies again, and is refused if they answer that.
    const bool has_asked = page_.alarm->by() == site && page_.alarm->job() == reporter.job;
    if (!entry_.starts_run() && !has_asked) return false;
    (*entry_.mutable_refusal())[reporter.job] = refusal;
    if (rules_.misfit) entry_.add_news(Misfit(lead, site));
    return false;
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
    entry_.set_held(INT64_MAX);
    change->set_at_step(last_.change().at_step());  // which a site that is lost may have promised
    for (const int site : survivors) {
      int shard = 0;
      for (const live::Report* report : reporters_.at(site).shards) {
        entry_.set_held(std::min(entry_.held(), report->held()));
        change->set_cut(std::min(change->cut(), report->cut()));
        if (report->wish() != 0) (*entry_.mutable_wish())[site] = report->wish();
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
    // Among the furthest sites, the one that fits most others leads.
    int lead = -1;
    std::pair<int64_t, int64_t> best(INT64_MIN, 0);
    for (const auto& [site, reporter] : reporters_) {
      if (reporter.step() < best.first) continue;
      if (reporter.step() == best.first && best.second == static_cast<int>(reporters_.size()))
        continue;
      const auto fits = [&, site = site](const auto& one) {
        return Misfit(one.first, site).empty();
      };
      const std::pair<int64_t, int64_t> own(reporter.step(), absl::c_count_if(reporters_, fits));
      if (own > best) std::tie(lead, best) = std::pair(site, own);
    }
    const Reporter& latest = reporters_.at(lead);
    const int64_t step = StepToStartAt();
    entry_.mutable_change()->set_at_step(step);
    entry_.mutable_change()->set_cut(ExchangeNumbers::FirstOf(std::max<int64_t>(step, 0)));
    std::vector<int> survivors, newcomers;
    for (const auto& [site, reporter] : reporters_) {
      if (step < 0) {
        (*entry_.mutable_refusal())[reporter.job] =
            "all members were lost during this site's download; start again from a checkpoint";
      } else if (Admits(site, lead)) {
        const bool has_state = reporter.step() == latest.step() &&
                               reporter.Equals(latest, &live::Report::state) &&
                               reporter.Equals(latest, &live::Report::frozen);
        (has_state ? survivors : newcomers).push_back(site);
      }
    }
    // Those who fit would wait in vain for one that has been turned away. In a loop they wait
    // without a limit, so that it can be corrected and started again.
    const size_t left = rules_.first_sites.size() - entry_.refusal_size();
    if (rules_.has_checkpoints && !entry_.news().empty() &&
        static_cast<int>(left) < rules_.min_workers) {
      for (const auto& [site, reporter] : reporters_) {
        entry_.mutable_refusal()->insert({reporter.job, entry_.news(0)});
      }
      return entry_;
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
  std::vector<int> suspects_;
  bool is_in_doubt_ = false;  // whether the suspects live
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
