#include "comm/live/decision.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/live/change_text.h"
#include "comm/live/members.h"
#include "comm/live/reporter.h"

namespace starling {
namespace {

constexpr char kOutOfStepRule[] =
    "all sites must make the same number of steps, and the same calls, such as averaged(), after "
    "the same steps";

class Decision {
 public:
  Decision(const Ledger& ledger, int64_t change, const ChangeRules& rules)
      : ledger_(ledger),
        change_(change),
        rules_(rules),
        page_(ledger.page(change)),
        last_(change > 0 ? *ledger.page(change - 1).entry : live::Entry::default_instance()),
        run_(RunAfter(ledger, change - 1)),
        is_given_up_(!rules.awaits_members || page_.words.count(kGiveUpWord) > 0),
        reporters_(ReportersOf(ledger, change)) {
    for (const auto& [job, shards] : page_.reports) newest_[job.first] = job.second;
    const live::Alarm& alarm = *page_.alarm;
    suspects_.assign(alarm.suspect().begin(), alarm.suspect().end());
    if (!MayBeCutOff()) return;
    const auto lives = [this](int site) {  // also one that has joined and still downloads
      return reporters_.count(site) > 0 && reporters_.at(site).job == last_.place().at(site).job();
    };
    is_in_doubt_ = !absl::c_all_of(suspects_, lives);
    if (!is_in_doubt_ && !Members(/*suspected=*/true).empty()) suspects_ = {alarm.by()};
  }

  std::optional<live::Entry> Make(const std::set<std::string>& gone, absl::Duration quiet,
                                  Pending* pending) {
    if (is_in_doubt_ && quiet < rules_.silence / 8) return std::nullopt;
    std::set<int> awaited = DropThoseWhoOweGreetings(gone);
    std::vector<int> survivors = Members(/*suspected=*/false);
    const bool needs_suspects = survivors.empty();
    if (needs_suspects) survivors = Members(/*suspected=*/true);
    awaited.merge(Missing(gone, needs_suspects));
    pending->awaited.assign(awaited.begin(), awaited.end());
    const bool are_busy = page_.is_busy && survivors.empty();
    if (!awaited.empty() && quiet < (are_busy ? rules_.timeout : rules_.silence))
      return std::nullopt;
    if (survivors.empty())
      return MayStart(quiet, pending) ? std::optional(StartRun()) : std::nullopt;

    live::Entry goes_on = GoOn(survivors);
    const bool is_overtaken = IsOvertaken();
    if (!is_overtaken && !AreOthersShutOut()) return goes_on;
    entry_.Clear();
    for (const int site : last_.change().worker()) {
      if (reporters_.count(site) > 0 && reporters_.at(site).is_member()) reporters_.erase(site);
    }
    StartRun();
    const bool is_better = entry_.change().worker_size() >= rules_.min_workers &&
                           reporters_.at(Lead()).kind(run_) == StateKind::kOfRun;
    return is_overtaken || is_better ? entry_ : goes_on;
  }

 private:
  // Such a job may have ended since it reported. Returns those that are worth waiting for.
  std::set<int> DropThoseWhoOweGreetings(const std::set<std::string>& gone) {
    std::set<int> debtors, awaited;
    for (const auto& [site, reporter] : reporters_) {
      for (const auto& other : reporters_) {
        if (IsSuspect(site) || !reporter.OwesGreeting(other.second)) continue;
        debtors.insert(site);
        if (gone.count(reporter.job) == 0) awaited.insert(site);
      }
    }
    for (const int site : debtors) reporters_.erase(site);
    return awaited;
  }

  std::vector<int> Absent(absl::Span<const int> some, absl::Span<const int> more = {}) const {
    std::set<int> absent(some.begin(), some.end());
    absent.insert(more.begin(), more.end());
    for (const auto& [site, reporter] : reporters_) absent.erase(site);
    return {absent.begin(), absent.end()};
  }

  // Returns false while all sites may yet come, which is how a script repeats a run's last steps.
  bool DropThoseWhoMissedTheEnd(absl::Duration quiet, Pending* pending) {
    std::vector<int> late;
    for (const auto& [site, reporter] : reporters_) {
      if (HasMissedEnd(*reporter.shards[0], run_)) {
        late.push_back(site);
      } else if (reporter.kind(run_) == StateKind::kOfRun) {
        return true;  // It goes on for more steps.
      }
    }
    if (late.empty() || !rules_.awaits_members) return true;
    const auto has_finished = [&](int site) { return absl::c_linear_search(run_.member(), site); };
    if (run_.origin().name().empty() && absl::c_all_of(late, has_finished)) {
      pending->awaited = Absent(rules_.first_sites, run_.member());
      if (pending->awaited.empty()) return true;
      if (quiet < rules_.start_patience) return false;
    }
    for (const int site : late) reporters_.erase(site);
    pending->too_late = std::move(late);
    return true;
  }

  // Returns whether a start from `lead` stands in for the run that the store knows.
  bool Resumes(const Reporter& lead) const {
    const std::string& name = lead.shards[0]->run_name();
    if (run_.member().empty() || name != run_.origin().name()) return false;
    return !run_.has_ended_at() || !name.empty() || lead.kind(run_) == StateKind::kOfRun;
  }

  // Returns what a start from `lead` would give up, and sets whom it would have to wait for.
  std::string Sacrifice(const Reporter& lead, std::vector<int>* awaited) const {
    const bool goes_back = lead.kind(run_) != StateKind::kOfRun || lead.step() < run_.reached();
    *awaited = Resumes(lead) && goes_back ? Absent(run_.member()) : std::vector<int>();
    if (!awaited->empty()) {
      return absl::StrCat(SitesText(*awaited),
                          ", which may have a later state: the run would go back",
                          run_.reached() > 0 ? absl::StrCat(" from step ", run_.reached()) : "",
                          " to step ", std::max<int64_t>(lead.step(), 0));
    }
    for (const auto& [site, reporter] : reporters_) {
      if (lead.kind(run_) > StateKind::kEmpty || reporter.kind(run_) != StateKind::kMadeAlone)
        continue;
      return absl::StrCat("a site with the run's model: the run would continue from step ",
                          reporter.step(), " of site ", site, ", which that site has made alone");
    }
    return "";
  }

  bool MayStart(absl::Duration quiet, Pending* pending) {
    if (!DropThoseWhoMissedTheEnd(quiet, pending) || reporters_.empty()) return false;
    const Reporter& lead = reporters_.at(Lead());
    if (const std::string what = Sacrifice(lead, &pending->awaited);
        !is_given_up_ && !what.empty()) {
      pending->without_limit =
          absl::StrCat(what, ". To accept that, run `starling store --site=FOLDER --give_up`");
      return false;
    }
    pending->awaited = Resumes(lead) && !is_given_up_ ? Absent(rules_.first_sites, run_.known())
                                                      : Absent(rules_.first_sites);
    if (pending->awaited.empty()) return true;
    const int64_t step = StepToStartAt(lead);
    if (static_cast<int>(reporters_.size()) < rules_.min_workers) return false;
    if (step < 0 && rules_.has_checkpoints) return false;
    // An empty store does not know who else may be further.
    return quiet >= (step > 0 && change_ > 0 ? rules_.resume_patience : rules_.start_patience) ||
           (page_.words.count(kGiveUpWord) > 0 && !NeedsAllAtStart());
  }

  bool NeedsAllAtStart() const { return rules_.start_patience == absl::InfiniteDuration(); }

  bool IsSuspect(int site) const { return absl::c_linear_search(suspects_, site); }

  // Returns whether the site that has raised the alarm may be the one whose network is broken: it
  // suspects several members, or was at odds with another living site that has not been back since.
  bool MayBeCutOff() const {
    if (page_.alarm->cause() == live::Alarm::OUT_OF_STEP) return false;
    const int by = page_.alarm->by();
    const auto is_member = [this](int site) { return IsMemberBy(last_, site); };
    if (!is_member(by) || suspects_.empty() || !absl::c_all_of(suspects_, is_member)) return false;
    if (suspects_.size() > 1) return true;
    std::set<int> back;
    for (int64_t n = change_ - 1; n > 0; --n) {
      const Ledger::Page& page = ledger_.page(n);
      if (!page.alarm || !page.entry || page.entry->starts_run()) break;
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

  // A site that has trained with these members may be a little ahead of them, which does not count.
  bool IsOvertaken() const {
    return rules_.furthest_wins && absl::c_any_of(entry_.place(), [this](const auto& place) {
             const Reporter& site = reporters_.at(place.first);
             const live::Origin &own = site.shards[0]->origin(), &runs = run_.origin();
             const bool was_with_them =
                 !own.store().empty() && own.store() == runs.store() && own.start() == runs.start();
             return place.second.has_donor() && !was_with_them &&
                    site.kind(run_) == StateKind::kOfRun &&
                    site.step() >= entry_.change().at_step() && site.step() > run_.reached();
           });
  }

  // Returns whether too few members stand still, while enough sites have long failed to reach them.
  bool AreOthersShutOut() const {
    const auto is_shut_out = [this](const auto& one) {
      return one.second.shards[0]->is_shut_out() && entry_.closed_port().count(one.second.job) > 0;
    };
    return rules_.furthest_wins && entry_.change().worker_size() < rules_.min_workers &&
           absl::c_count_if(reporters_, is_shut_out) >= rules_.min_workers;
  }

  std::tuple<StateKind, int64_t, bool> RankOf(const Reporter& site) const {
    StateKind kind = site.kind(run_);
    if (kind == StateKind::kMadeAlone && is_given_up_) kind = StateKind::kEmpty;
    return {kind, site.step(), !site.has_parted()};
  }

  // Among the sites with the best state, the one that fits and reaches most others leads.
  int Lead() const {
    const auto is_worse = [this](auto& a, auto& b) { return RankOf(a.second) < RankOf(b.second); };
    const auto best = RankOf(absl::c_max_element(reporters_, is_worse)->second);
    int lead = -1;
    int64_t most = -1;
    for (const auto& [site, reporter] : reporters_) {
      if (most == static_cast<int64_t>(reporters_.size()) || RankOf(reporter) != best) continue;
      const int64_t fitting = absl::c_count_if(reporters_, [&, site = site](const auto& one) {
        return Misfit(one.first, site).empty() && ClosedPort(one.first, site).empty();
      });
      if (fitting > most) std::tie(lead, most) = std::pair(site, fitting);
    }
    return lead;
  }

  int64_t StepToStartAt(const Reporter& lead) const {
    const auto is_lost = [](const auto& one) { return one.second.step() < 0; };
    const bool has_begun = rules_.has_checkpoints && absl::c_any_of(reporters_, is_lost);
    return lead.step() == 0 && has_begun ? -1 : lead.step();
  }

  std::string ClosedPort(int site, int other) const {
    const Reporter &a = reporters_.at(site), &b = reporters_.at(other);
    const std::string in = b.ClosedPortOf(a), out = a.ClosedPortOf(b);
    return absl::StrCat(in, in.empty() || out.empty() ? "" : ", and ", out);
  }

  // Adds `site` to `admitted` if it and each of them can connect to one another.
  bool Connects(int site, std::vector<int>* admitted) {
    for (const int other : *admitted) {
      const std::string closed = ClosedPort(site, other);
      if (closed.empty()) continue;
      (*entry_.mutable_closed_port())[reporters_.at(site).job] = closed;
      entry_.add_news(absl::StrCat("site ", site, " is not admitted: ", closed));
      return false;
    }
    admitted->push_back(site);
    return true;
  }

  std::string Misfit(int site, int lead) const {
    const Reporter &own = reporters_.at(site), &leads = reporters_.at(lead);
    const std::string what = own.Disagreement(leads);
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

  std::set<int> Missing(const std::set<std::string>& gone, bool with_suspects) const {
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
    return missing;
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
    if (refusal.empty() && reporter.kind(run_) == StateKind::kOfOtherRun &&
        reporter.step() > step + lead_in_steps) {
      refusal = absl::StrCat(
          "site ", site, " is at step ", reporter.step(),
          " of another run, and the others train at step ", step,
          ", so joining would discard its progress. Start it without the checkpoint to join them, "
          "or all sites under a new run_name to resume from it");
    }
    if (const Reporter& leads = reporters_.at(lead); refusal.empty()) {
      if (!reporter.NeedsLanesOf(leads)) return true;
      (*entry_.mutable_lanes())[reporter.job] = leads.shards[0]->lanes().count();
      return false;
    }
    // Members that answered another job's alarm may have stopped long ago, with settings that
    // nobody has any more. The site applies again, and is refused if they answer that.
    const bool has_asked = page_.alarm->by() == site && page_.alarm->job() == reporter.job;
    if (!entry_.starts_run() && !has_asked) return false;
    (*entry_.mutable_refusal())[reporter.job] = refusal;
    const std::string theirs = Misfit(lead, site);
    if (rules_.misfit) entry_.add_news(theirs.empty() ? refusal : theirs);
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
    live::Run* const run = entry_.mutable_run();
    *run->mutable_member() = entry_.change().worker();
    run->clear_total();
    for (const int site : run->member()) {
      if (!absl::c_linear_search(run->known(), site)) run->add_known(site);
    }
    for (const int site : survivors) {
      run->set_total(std::max(run->total(), reporters_.at(site).shards[0]->total()));
    }
    if (run->total() > run->ended_at()) run->clear_ended_at();
    return entry_;
  }

  std::string WhyLost(int site) const {
    const live::Alarm& alarm = *page_.alarm;
    const std::string& job = last_.place().at(site).job();
    if (!ledger_.done({site, job}).empty() || last_.wish().count(site) > 0) return "has stopped";
    if (newest_.count(site) > 0 && newest_.at(site) != job) return "was started again";
    if (!IsSuspect(site)) return reporters_.count(site) > 0 ? "still downloads" : "does not answer";
    if (alarm.cause() == live::Alarm::OUT_OF_STEP) return "is out of step";
    if (!absl::c_linear_search(alarm.suspect(), site)) return "is cut off from the others";
    if (alarm.cause() == live::Alarm::LATE) return "was late";
    return absl::StrCat("has lost its connection to site ", alarm.by());
  }

  void Explain() {
    const live::Alarm& alarm = *page_.alarm;
    std::vector<std::string> reasons;
    for (const int site : entry_.change().lost()) {
      reasons.push_back(absl::StrCat("site ", site, " ", WhyLost(site)));
      if (alarm.cause() != live::Alarm::OUT_OF_STEP || !IsSuspect(site)) continue;
      (*entry_.mutable_refusal())[last_.place().at(site).job()] = absl::StrCat(
          "site ", site, " is out of step, and the run continues without it: ", kOutOfStepRule);
    }
    const char* const act = alarm.applies()                       ? " asks to join"
                            : entry_.wish().count(alarm.by()) > 0 ? " asks to stop"
                                                                  : " has lost a connection";
    entry_.set_reason(reasons.empty() ? absl::StrCat("site ", alarm.by(), act)
                                      : absl::StrJoin(reasons, ", and "));
  }

  live::Entry GoOn(const std::vector<int>& survivors) {
    Faults::Change* const change = entry_.mutable_change();
    change->set_cut(INT64_MAX);
    entry_.set_held(INT64_MAX);
    change->set_at_step(last_.change().at_step());  // which a site that is lost may have promised
    int64_t passed = INT64_MAX;
    for (const int site : survivors) {
      int shard = 0;
      for (const live::Report* report : reporters_.at(site).shards) {
        entry_.set_held(std::min(entry_.held(), report->held()));
        change->set_cut(std::min(change->cut(), report->cut()));
        if (report->wish() != 0) (*entry_.mutable_wish())[site] = report->wish();
        change->set_at_step(std::max(change->at_step(), report->promise()));
        run_.set_reached(std::max(run_.reached(), report->made()));
        passed = std::min(passed, report->made());
        Faults::Change::Lapse* const lapse = change->add_lapse();
        lapse->set_worker(site);
        lapse->set_shard(shard++);
        lapse->set_after(report->waits());
      }
    }
    for (const int site : last_.change().worker()) {
      if (!absl::c_linear_search(survivors, site)) change->add_lost(site);
    }
    if (change->lost_size() > 0) run_.set_passed(std::max(run_.passed(), passed));
    *entry_.mutable_run() = run_;
    Explain();
    std::vector<int> newcomers, admitted = survivors;
    for (const auto& [site, reporter] : reporters_) {
      if (reporter.is_member() || IsSuspect(site)) continue;
      if (Admits(site, survivors[0]) && Connects(site, &admitted)) newcomers.push_back(site);
    }
    const bool train_on = static_cast<int>(survivors.size()) >= rules_.min_workers;
    return Finish(survivors, newcomers, rules_.catches_up && train_on);
  }

  void BeginRunFrom(const Reporter& lead) {
    const live::Report& report = *lead.shards[0];
    const bool resumes = Resumes(lead);
    live::Run* const run = entry_.mutable_run();
    live::Origin* const origin = run->mutable_origin();
    if (origin->store().empty()) origin->set_store(lead.job);
    origin->set_name(report.run_name());
    if (report.origin().store() == origin->store() && report.origin().name() == origin->name() &&
        lead.step() > 0) {
      origin->set_run(report.origin().run());
    } else if (!resumes) {
      origin->set_run(change_);
    }
    if (!resumes) run->clear_known();
    run->clear_ended_at();
    run->set_reached(lead.step());
    run->clear_passed();
    entry_.set_reason(absl::StrCat(lead.step() > 0 ? "the run resumes" : "the run starts",
                                   " from the state of site ", lead.site));
    if (!resumes || lead.step() >= run_.reached() || !rules_.furthest_wins) return;
    entry_.add_news(absl::StrCat("the run had ", run_.has_ended_at() ? "ended at" : "reached",
                                 " step ", run_.reached(), " and goes back to step ", lead.step(),
                                 ", the furthest state at hand; the steps since then are lost"));
  }

  live::Entry StartRun() {
    entry_.set_starts_run(true);
    entry_.set_reason("the run cannot start");
    *entry_.mutable_run() = run_;
    entry_.mutable_run()->mutable_origin()->set_start(change_);
    const int lead = Lead();
    const Reporter& latest = reporters_.at(lead);
    const int64_t step = StepToStartAt(latest);
    entry_.mutable_change()->set_at_step(step);
    entry_.mutable_change()->set_cut(ExchangeNumbers::FirstOf(std::max<int64_t>(step, 0)));
    std::vector<int> survivors, newcomers, admitted = {lead};
    for (const auto& [site, reporter] : reporters_) {
      if (step < 0) {
        (*entry_.mutable_refusal())[reporter.job] =
            "all members were lost during this site's download; start again from a checkpoint";
      } else if (Admits(site, lead) && (site == lead || Connects(site, &admitted))) {
        const bool has_state = RankOf(reporter) == RankOf(latest) &&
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
    if (!entry_.lanes().empty()) {  // Those sites are back in a moment, and all start together.
      entry_.set_reason(absl::StrCat("the sites take over the lanes of site ", lead));
      return entry_;
    }
    // Where nobody can join later, all try again.
    const bool lack_one =
        NeedsAllAtStart() ||
        (!rules_.furthest_wins && static_cast<int>(admitted.size()) < rules_.min_workers);
    if (step < 0 || (lack_one && !entry_.closed_port().empty())) return entry_;
    BeginRunFrom(latest);
    return Finish(survivors, newcomers, /*may_catch_up=*/false);
  }

  const Ledger& ledger_;
  const int64_t change_;
  const ChangeRules& rules_;
  const Ledger::Page& page_;
  const live::Entry& last_;
  live::Run run_;
  const bool is_given_up_;             // whatever the run would wait for without a limit
  std::map<int, std::string> newest_;  // job, by site
  std::map<int, Reporter> reporters_;  // by site
  std::vector<int> suspects_;
  bool is_in_doubt_ = false;  // whether the suspects live
  live::Entry entry_;
};

}  // namespace

std::optional<live::Entry> Decide(const Ledger& ledger, int64_t change, const ChangeRules& rules,
                                  const std::set<std::string>& gone, absl::Time now,
                                  Pending* pending) {
  *pending = {};
  std::optional<live::Entry> entry =
      Decision(ledger, change, rules).Make(gone, now - ledger.page(change).last_news, pending);
  if (entry) entry->set_unix_ms(absl::ToUnixMillis(now));
  return entry;
}

bool IsMemberBy(const live::Entry& entry, int site) {
  return absl::c_linear_search(entry.change().worker(), site);
}

}  // namespace starling
