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
#include "comm/live/job_report.h"
#include "comm/live/members.h"
#include "comm/live/properties.h"
#include "comm/live/protocol.h"
#include "comm/live/rollback.h"

namespace starling {
namespace {

constexpr char kOutOfStepRule[] =
    "all sites must make the same number of steps, and the same calls, such as averaged(), after "
    "the same steps";

// Computes the proposed entry of one membership change from the log.
class Decision {
 public:
  Decision(const MembershipLog& log, int64_t change, const ChangeRules& rules)
      : log_(log),
        change_(change),
        rules_(rules),
        slot_(log.slot(change)),
        last_(change > 0 ? *log.slot(change - 1).entry : live::Entry::default_instance()),
        run_(RunAfter(log, change - 1)),
        is_given_up_(!rules.awaits_members || slot_.published.count(kGiveUpKey) > 0),
        job_reports_(JobReportsOf(log, change)) {
    for (const auto& [job, shards] : slot_.reports) newest_[job.first] = job.second;
    const live::Alarm& alarm = *slot_.alarm;
    suspects_.assign(alarm.suspect().begin(), alarm.suspect().end());
    if (!MayBeCutOff()) return;
    const auto lives = [this](int site) {  // includes a joiner that still downloads
      return job_reports_.count(site) > 0 &&
             job_reports_.at(site).job == last_.place().at(site).job();
    };
    is_in_doubt_ = !absl::c_all_of(suspects_, lives);
    if (!is_in_doubt_ && !Members(/*suspected=*/true).empty()) suspects_ = {alarm.by()};
  }

  std::optional<live::Entry> Make(const std::set<std::string>& gone, absl::Duration quiet,
                                  PendingDecision* pending) {
    if (is_in_doubt_ && quiet < rules_.silence / 8) return std::nullopt;
    std::set<int> awaited = DropJobsWithPendingProbes(gone);
    std::vector<int> survivors = Members(/*suspected=*/false);
    const bool needs_suspects = survivors.empty();
    if (needs_suspects) survivors = Members(/*suspected=*/true);
    awaited.merge(Missing(gone, needs_suspects));
    pending->awaited.assign(awaited.begin(), awaited.end());
    const bool are_busy = slot_.is_busy && survivors.empty();
    if (!awaited.empty() && quiet < (are_busy ? rules_.timeout : rules_.silence))
      return std::nullopt;
    if (survivors.empty())
      return MayStart(quiet, pending) ? std::optional(StartRun()) : std::nullopt;

    live::Entry continued = ContinueRun(survivors);
    const bool is_overtaken = IsOvertaken();
    if (!is_overtaken && !AreOthersShutOut()) return continued;
    entry_.Clear();
    run_.set_have_all_stopped(is_overtaken);  // Their reports show that they are behind.
    for (const int site : last_.change().worker()) {
      if (job_reports_.count(site) > 0 && job_reports_.at(site).is_member())
        job_reports_.erase(site);
    }
    StartRun();
    const bool is_better = entry_.change().worker_size() >= rules_.min_workers &&
                           job_reports_.at(ChooseReferenceSite()).kind(run_) == StateKind::kOfRun;
    return is_overtaken || is_better ? entry_ : continued;
  }

 private:
  // Ignores jobs with unfinished reachability probes, which may have crashed since they reported.
  // Returns the sites among them that are not known to be dead.
  std::set<int> DropJobsWithPendingProbes(const std::set<std::string>& gone) {
    std::set<int> unfinished;
    std::set<int> awaited;
    for (const auto& [site, job_report] : job_reports_) {
      for (const auto& other : job_reports_) {
        if (IsSuspect(site) || !job_report.HasPendingProbe(other.second)) continue;
        unfinished.insert(site);
        if (gone.count(job_report.job) == 0) awaited.insert(site);
      }
    }
    for (const int site : unfinished) job_reports_.erase(site);
    return awaited;
  }

  std::vector<int> Absent(absl::Span<const int> some, absl::Span<const int> more = {}) const {
    std::set<int> absent(some.begin(), some.end());
    absent.insert(more.begin(), more.end());
    for (const auto& [site, job_report] : job_reports_) absent.erase(site);
    return {absent.begin(), absent.end()};
  }

  // Ignores applicants whose run has ended. Returns false while the remaining sites may still
  // arrive, because a script that is restarted at all sites may repeat the run's last steps.
  bool DropJobsThatMissedTheEnd(absl::Duration quiet, PendingDecision* pending) {
    std::vector<int> late;
    for (const auto& [site, job_report] : job_reports_) {
      if (HasMissedEnd(*job_report.shards[0], run_)) {
        late.push_back(site);
      } else if (job_report.kind(run_) == StateKind::kOfRun) {
        return true;  // This site extends the run.
      }
    }
    if (late.empty() || !rules_.awaits_members) return true;
    const auto has_finished = [&](int site) { return absl::c_linear_search(run_.member(), site); };
    if (run_.origin().name().empty() && absl::c_all_of(late, has_finished)) {
      pending->awaited = Absent(rules_.first_sites, run_.member());
      if (pending->awaited.empty()) return true;
      if (quiet < rules_.start_timeout) return false;
    }
    for (const int site : late) job_reports_.erase(site);
    pending->too_late = std::move(late);
    return true;
  }

  // Returns whether starting from `reference` resumes the run that the log records.
  bool Resumes(const JobReport& reference) const {
    const std::string& name = reference.shards[0]->run_name();
    if (run_.member().empty() || name != run_.origin().name()) return false;
    return !run_.has_ended_at() || !name.empty() || reference.kind(run_) == StateKind::kOfRun;
  }

  // Describes the progress that starting from `reference` would lose, or returns "". Sets `awaited`
  // to the absent members that may have a later state.
  std::string DescribeRollback(const JobReport& reference, std::vector<int>* awaited) const {
    *awaited =
        Resumes(reference) ? Absent(SitesWithLaterState(reference, run_)) : std::vector<int>();
    if (!awaited->empty()) {
      return absl::StrCat(SitesText(*awaited), ", which may have a later state: ",
                          RollbackWarning(reference.step(), run_));
    }
    for (const auto& [site, job_report] : job_reports_) {
      if (reference.kind(run_) > StateKind::kEmpty ||
          job_report.kind(run_) != StateKind::kMadeAlone)
        continue;
      return absl::StrCat("a site with the run's model: the run would continue from step ",
                          job_report.step(), " of site ", site, ", which that site has made alone");
    }
    return "";
  }

  // Without a run_name, a site that has missed a whole run looks like one that begins the next.
  std::string MissedRunNotice(const JobReport& reference) const {
    const bool has_same_name = reference.shards[0]->run_name() == run_.origin().name();
    if (!run_.has_ended_at() || !has_same_name || Resumes(reference) ||
        Absent(run_.member()).empty())
      return "";
    return absl::StrCat("the last run has ended at step ", run_.ended_at(), " with its model at ",
                        SitesText(run_.member()), ", and this is a new run");
  }

  std::string DescribeTooFew(const JobReport& reference, const std::vector<int>& absent) const {
    const std::string missed = MissedRunNotice(reference);
    return absl::StrCat(SitesText(absent), " to start (min_workers is ", rules_.min_workers,
                        ", and this wait has no time limit)", missed.empty() ? "" : "; ", missed);
  }

  // The members may resume after an early stop, so the other sites first give them time to arrive.
  bool HaveAllMissedEarlyStop(const JobReport& reference, absl::Duration quiet) const {
    const auto is_present = [this](int site) { return job_reports_.count(site) > 0; };
    return run_.has_stopped_early() && Resumes(reference) && quiet >= rules_.resume_timeout &&
           absl::c_none_of(run_.member(), is_present);
  }

  bool MayStart(absl::Duration quiet, PendingDecision* pending) {
    if (!DropJobsThatMissedTheEnd(quiet, pending) || job_reports_.empty()) return false;
    const JobReport& reference = job_reports_.at(ChooseReferenceSite());
    if (const std::string what = DescribeRollback(reference, &pending->awaited);
        !is_given_up_ && !what.empty()) {
      pending->without_limit =
          absl::StrCat(what, ". To accept that, run `starling store --site=FOLDER --give_up`");
      if (HaveAllMissedEarlyStop(reference, quiet)) {
        for (const auto& [site, job_report] : job_reports_) pending->too_late.push_back(site);
      }
      return false;
    }
    pending->awaited = Resumes(reference) && !is_given_up_
                           ? Absent(rules_.first_sites, run_.known())
                           : Absent(rules_.first_sites);
    if (pending->awaited.empty()) return true;
    const int64_t step = StepToStartAt(reference);
    if (static_cast<int>(job_reports_.size()) < rules_.min_workers) {
      if (rules_.awaits_absent_sites)
        pending->without_limit = DescribeTooFew(reference, pending->awaited);
      return false;
    }
    if (step < 0 && rules_.has_checkpoints) return false;
    // An empty log cannot tell which sites have a later state, so start_timeout applies to it.
    return quiet >= (step > 0 && change_ > 0 ? rules_.resume_timeout : rules_.start_timeout) ||
           (slot_.published.count(kGiveUpKey) > 0 && !NeedsAllAtStart());
  }

  bool NeedsAllAtStart() const { return rules_.start_timeout == absl::InfiniteDuration(); }

  bool IsSuspect(int site) const { return absl::c_linear_search(suspects_, site); }

  // Returns whether the site that raised the alarm may itself be partitioned: it suspects several
  // members, or its earlier alarm removed a live site that has not rejoined.
  bool MayBeCutOff() const {
    if (slot_.alarm->cause() == live::Alarm::OUT_OF_STEP) return false;
    const int by = slot_.alarm->by();
    const auto is_member = [this](int site) { return IsMemberBy(last_, site); };
    if (!is_member(by) || suspects_.empty() || !absl::c_all_of(suspects_, is_member)) return false;
    if (suspects_.size() > 1) return true;
    std::set<int> back;
    for (int64_t n = change_ - 1; n > 0; --n) {
      const MembershipLog::Slot& slot = log_.slot(n);
      if (!slot.alarm || !slot.entry || slot.entry->starts_run()) break;
      for (const auto& [job, shards] : slot.reports) {
        const int other = job.first;
        const bool has_diverged = absl::c_linear_search(slot.entry->change().lost(), other) &&
                                  shards.begin()->second.is_member();
        if (!has_diverged || back.count(other) > 0 || IsSuspect(other)) continue;
        if (slot.alarm->by() == by) return true;
      }
      back.insert(slot.entry->change().worker().begin(), slot.entry->change().worker().end());
    }
    return false;
  }

  // Returns whether a joiner has a later state than the members. A site that trained with these
  // members may be slightly ahead of them, which does not count.
  bool IsOvertaken() const {
    return rules_.furthest_wins && absl::c_any_of(entry_.place(), [this](const auto& place) {
             const JobReport& site = job_reports_.at(place.first);
             const bool was_with_them = IsOfLastStart(site.shards[0]->origin(), run_);
             return place.second.has_donor() && !was_with_them &&
                    site.kind(run_) == StateKind::kOfRun &&
                    site.step() >= entry_.change().at_step() && site.step() > run_.reached();
           });
  }

  // Returns whether the members are too few to train, while enough other sites have long been
  // unable to connect to them.
  bool AreOthersShutOut() const {
    const auto is_shut_out = [this](const auto& one) {
      return one.second.shards[0]->is_shut_out() && entry_.closed_port().count(one.second.job) > 0;
    };
    return rules_.furthest_wins && entry_.change().worker_size() < rules_.min_workers &&
           absl::c_count_if(job_reports_, is_shut_out) >= rules_.min_workers;
  }

  std::tuple<StateKind, int64_t, bool> RankOf(const JobReport& site) const {
    StateKind kind = site.kind(run_);
    if (kind == StateKind::kMadeAlone && is_given_up_) kind = StateKind::kEmpty;
    return {kind, site.step(), !site.has_diverged()};
  }

  // Returns the site from whose state the run starts. Among those with the best state, it is the
  // one that is compatible with and connected to the most others.
  int ChooseReferenceSite() const {
    const auto is_worse = [this](auto& a, auto& b) { return RankOf(a.second) < RankOf(b.second); };
    const auto best = RankOf(absl::c_max_element(job_reports_, is_worse)->second);
    int reference = -1;
    int64_t most = -1;
    for (const auto& [site, job_report] : job_reports_) {
      if (most == static_cast<int64_t>(job_reports_.size()) || RankOf(job_report) != best) continue;
      const int64_t fitting = absl::c_count_if(job_reports_, [&, site = site](const auto& one) {
        return Incompatibility(one.first, site).empty() && ClosedPort(one.first, site).empty();
      });
      if (fitting > most) {
        reference = site;
        most = fitting;
      }
    }
    return reference;
  }

  int64_t StepToStartAt(const JobReport& reference) const {
    const auto is_lost = [](const auto& one) { return one.second.step() < 0; };
    const bool has_begun = rules_.has_checkpoints && absl::c_any_of(job_reports_, is_lost);
    return reference.step() == 0 && has_begun ? -1 : reference.step();
  }

  std::string ClosedPort(int site, int other) const {
    const JobReport& a = job_reports_.at(site);
    const JobReport& b = job_reports_.at(other);
    const std::string in = b.ClosedPortOf(a);
    const std::string out = a.ClosedPortOf(b);
    return absl::StrCat(in, in.empty() || out.empty() ? "" : ", and ", out);
  }

  // Adds `site` to `admitted` if it and each of them can connect to one another.
  bool Connects(int site, std::vector<int>* admitted) {
    for (const int other : *admitted) {
      const std::string closed = ClosedPort(site, other);
      if (closed.empty()) continue;
      (*entry_.mutable_closed_port())[job_reports_.at(site).job] = closed;
      entry_.add_news(absl::StrCat("site ", site, " is not admitted: ", closed));
      return false;
    }
    admitted->push_back(site);
    return true;
  }

  std::string RequiredDifferences(int site, int other) const {
    if (site == other) return "";  // It would be equal in what should differ.
    const live::Report& own = *job_reports_.at(site).shards[0];
    const live::Report& of_other = *job_reports_.at(other).shards[0];
    std::vector<std::string> texts;
    for (const PropertyDifference& difference : CompareProperties(site, own, other, of_other)) {
      if (difference.is_required) texts.push_back(difference.text);
    }
    return absl::StrJoin(texts, "; ");
  }

  std::string Incompatibility(int site, int reference) const {
    const JobReport& own = job_reports_.at(site);
    const JobReport& of_reference = job_reports_.at(reference);
    std::string mismatch =
        ProtocolMismatch(site, *own.shards[0], reference, *of_reference.shards[0]);
    if (!mismatch.empty()) return mismatch;
    const std::string what = own.Disagreement(of_reference);
    const std::string why = rules_.incompatibility && site != reference
                                ? rules_.incompatibility(site, own.shards[0]->note(), reference,
                                                         of_reference.shards[0]->note())
                                : "";
    if (what.empty()) return why.empty() ? RequiredDifferences(site, reference) : why;
    return absl::StrCat("site ", site, " and site ", reference, " differ in ", what,
                        why.empty() ? "" : ": ", why);
  }

  std::vector<int> Members(bool suspected) const {
    std::vector<int> sites;
    for (const auto& [site, job_report] : job_reports_) {
      if (job_report.is_member() && IsSuspect(site) == suspected) sites.push_back(site);
    }
    return sites;
  }

  std::set<int> Missing(const std::set<std::string>& gone, bool with_suspects) const {
    std::set<int> missing;
    for (const auto& [site, place] : last_.place()) {
      const bool is_replaced = newest_.count(site) > 0 && newest_.at(site) != place.job();
      const auto done = static_cast<int>(log_.done({site, place.job()}).size());
      if (is_replaced || gone.count(place.job()) > 0 || done == place.address_size()) continue;
      if (job_reports_.count(site) == 0 && (with_suspects || !IsSuspect(site)))
        missing.insert(site);
    }
    const live::Alarm& alarm = *slot_.alarm;
    if (alarm.applies() && job_reports_.count(alarm.by()) == 0 && gone.count(alarm.job()) == 0) {
      missing.insert(alarm.by());
    }
    return missing;
  }

  void AddNews(const std::string& text) {
    if (!text.empty()) entry_.add_news(text);
  }

  live::Entry::Place* Place(int site) {
    const JobReport& job_report = job_reports_.at(site);
    live::Entry::Place* const place = &(*entry_.mutable_place())[site];
    place->set_job(job_report.job);
    place->set_never_idles(job_report.shards[0]->never_idles());
    place->set_site_name(job_report.shards[0]->site_name());
    for (const live::Report* shard : job_report.shards) place->add_address(shard->address());
    return place;
  }

  // Returns whether `site` may take part beside the `admitted` sites, which begin with the
  // reference.
  bool Admits(int site, const std::vector<int>& admitted) {
    const int reference = admitted[0];
    const JobReport& job_report = job_reports_.at(site);
    const int64_t step = entry_.change().at_step();
    // Gossip lets a site get ahead by one mixing for each member between it and the slowest.
    const int64_t lead_in_steps = rules_.interval * (last_.change().worker_size() + 1);
    std::string refusal = Incompatibility(site, reference);
    for (const int other : admitted) {  // The reference may lack a property that others report.
      if (refusal.empty()) refusal = RequiredDifferences(site, other);
    }
    if (refusal.empty() && job_report.kind(run_) == StateKind::kOfOtherRun &&
        job_report.step() > step + lead_in_steps) {
      refusal = absl::StrCat(
          "site ", site, " is at step ", job_report.step(),
          " of another run, and the others train at step ", step,
          ", so joining would discard its progress. Start it without the checkpoint to join them, "
          "or all sites under a new run_name to resume from it");
    }
    if (const JobReport& of_reference = job_reports_.at(reference); refusal.empty()) {
      if (!job_report.NeedsLanesOf(of_reference)) return true;
      (*entry_.mutable_lanes())[job_report.job] = of_reference.shards[0]->lanes().count();
      return false;
    }
    // Members that answered another job's alarm may have stopped long ago, with settings that
    // nobody has any more. The site applies again, and is refused if they answer that.
    const bool has_asked = slot_.alarm->by() == site && slot_.alarm->job() == job_report.job;
    if (entry_.starts_run() || has_asked) Refuse(site, reference, refusal);
    return false;
  }

  void Refuse(int site, int reference, const std::string& refusal) {
    (*entry_.mutable_refusal())[job_reports_.at(site).job] = refusal;
    const std::string theirs = Incompatibility(reference, site);
    if (rules_.incompatibility) entry_.add_news(theirs.empty() ? refusal : theirs);
  }

  // Returns the download that `site` can continue with, or null.
  const live::Entry::Place* ResumableDownload(int site, const std::vector<int>& survivors) const {
    if (entry_.starts_run()) return nullptr;  // The donor's new job knows nothing of it.
    const auto place = last_.place().find(site);
    const bool continued = place != last_.place().end() && !IsMemberBy(last_, site) &&
                           place->second.job() == job_reports_.at(site).job &&
                           absl::c_linear_search(survivors, place->second.donor());
    return continued ? &place->second : nullptr;
  }

  void AddNewcomer(int site, const std::vector<int>& survivors, bool may_catch_up) {
    const JobReport& job_report = job_reports_.at(site);
    const live::Entry::Place* const download = ResumableDownload(site, survivors);
    live::Entry::Place* const place = Place(site);
    place->set_donor(download != nullptr ? download->donor() : survivors[site % survivors.size()]);
    place->set_feed(download != nullptr ? download->feed() : change_);
    for (const live::Report* shard : job_report.shards) {
      place->add_fed(download != nullptr && shard->feed() == place->feed() ? shard->fed() : 0);
    }
    place->set_needs_frozen(
        !job_report.Equals(job_reports_.at(place->donor()), &live::Report::frozen));
    const auto& caught_up = log_.slot(place->feed()).caught_up;
    const auto own = caught_up.find({site, job_report.job});
    if (may_catch_up && (own == caught_up.end() || own->second.size() < job_report.shards.size()))
      return;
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
      run->set_total(std::max(run->total(), job_reports_.at(site).shards[0]->total()));
    }
    if (run->total() > run->ended_at()) run->clear_ended_at();
    return entry_;
  }

  std::string WhyLost(int site) const {
    const live::Alarm& alarm = *slot_.alarm;
    const std::string& job = last_.place().at(site).job();
    if (!log_.done({site, job}).empty() || last_.wish().count(site) > 0) return "has stopped";
    if (newest_.count(site) > 0 && newest_.at(site) != job) return "was started again";
    if (!IsSuspect(site))
      return job_reports_.count(site) > 0 ? "still downloads" : "does not answer";
    if (alarm.cause() == live::Alarm::OUT_OF_STEP) return "is out of step";
    if (!absl::c_linear_search(alarm.suspect(), site)) return "is cut off from the others";
    if (alarm.cause() == live::Alarm::LATE) {
      return alarm.limit().empty() ? "was late"
                                   : absl::StrCat("was late by more than ", alarm.limit());
    }
    return absl::StrCat("has lost its connection to site ", alarm.by());
  }

  void Explain() {
    const live::Alarm& alarm = *slot_.alarm;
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

  live::Entry ContinueRun(const std::vector<int>& survivors) {
    Faults::Change* const change = entry_.mutable_change();
    change->set_cut(INT64_MAX);
    entry_.set_held(INT64_MAX);
    // A failed site may have promised the previous change's step, and steps must not go back.
    change->set_at_step(last_.change().at_step());
    int64_t passed = INT64_MAX;
    for (const int site : survivors) {
      int shard = 0;
      for (const live::Report* report : job_reports_.at(site).shards) {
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
      // A lagging survivor may mean to stop in the same step, and must not stall before that.
      for (const auto& [shard, done] : log_.done({site, last_.place().at(site).job()})) {
        change->set_at_step(std::max(change->at_step(), done.promise()));
      }
    }
    if (change->lost_size() > 0) run_.set_passed(std::max(run_.passed(), passed));
    *entry_.mutable_run() = run_;
    Explain();
    std::vector<int> newcomers;
    std::vector<int> admitted = survivors;
    for (const auto& [site, job_report] : job_reports_) {
      if (job_report.is_member() || IsSuspect(site)) continue;
      if (Admits(site, admitted) && Connects(site, &admitted)) newcomers.push_back(site);
    }
    if (const auto& start = log_.slot(run_.origin().start()).entry) {
      for (const int site : newcomers) {
        AddNews(DiscardedStateNotice(job_reports_.at(site), run_, start->change().at_step()));
      }
    }
    const bool train_on = static_cast<int>(survivors.size()) >= rules_.min_workers;
    return Finish(survivors, newcomers, rules_.catches_up && train_on);
  }

  void BeginRunFrom(const JobReport& reference) {
    const live::Report& report = *reference.shards[0];
    const bool resumes = Resumes(reference);
    live::Run* const run = entry_.mutable_run();
    live::Origin* const origin = run->mutable_origin();
    if (origin->store().empty()) origin->set_store(reference.job);
    origin->set_name(report.run_name());
    if (report.origin().store() == origin->store() && report.origin().name() == origin->name() &&
        reference.step() > 0) {
      origin->set_run(report.origin().run());
    } else if (!resumes) {
      origin->set_run(change_);
    }
    if (!resumes) run->clear_known();
    run->clear_ended_at();
    run->set_reached(reference.step());
    run->clear_passed();
    run->clear_stopped_at();
    entry_.set_reason(absl::StrCat(reference.step() > 0 ? "the run resumes" : "the run starts",
                                   " from the state of site ", reference.site));
    if (!rules_.furthest_wins) return;
    AddNews(resumes ? RollbackNotice(reference.step(), run_) : MissedRunNotice(reference));
  }

  live::Entry StartRun() {
    entry_.set_starts_run(true);
    entry_.set_reason("the run cannot start");
    *entry_.mutable_run() = run_;
    entry_.mutable_run()->mutable_origin()->set_start(change_);
    const int reference = ChooseReferenceSite();
    const JobReport& latest = job_reports_.at(reference);
    const int64_t step = StepToStartAt(latest);
    entry_.mutable_change()->set_at_step(step);
    entry_.mutable_change()->set_cut(ExchangeNumbers::FirstOf(std::max<int64_t>(step, 0)));
    std::vector<int> survivors;
    std::vector<int> newcomers;
    std::vector<int> admitted = {reference};
    for (const auto& [site, job_report] : job_reports_) {
      if (step < 0) {
        (*entry_.mutable_refusal())[job_report.job] =
            "all members were lost during this site's download; start again from a checkpoint";
      } else if (Admits(site, admitted) && (site == reference || Connects(site, &admitted))) {
        const bool has_state = RankOf(job_report) == RankOf(latest) &&
                               job_report.Equals(latest, &live::Report::state) &&
                               job_report.Equals(latest, &live::Report::frozen);
        if (has_state) {
          survivors.push_back(site);
        } else {
          newcomers.push_back(site);
        }
      }
    }
    // Refuse all sites, because the compatible ones would wait in vain for a refused one. A user's
    // loop keeps waiting instead, so that the refused site can be corrected and restarted.
    const size_t left = rules_.first_sites.size() - entry_.refusal_size();
    if (rules_.has_checkpoints && !entry_.news().empty() &&
        static_cast<int>(left) < rules_.min_workers) {
      for (const auto& [site, job_report] : job_reports_) {
        entry_.mutable_refusal()->insert({job_report.job, entry_.news(0)});
      }
      return entry_;
    }
    // Sites that must change their lanes apply again at once, and all start together.
    if (!entry_.lanes().empty()) {
      entry_.set_reason(absl::StrCat("the sites take over the lanes of site ", reference));
      return entry_;
    }
    // If an unreachable site could not join later, all sites retry.
    const bool lack_one =
        NeedsAllAtStart() ||
        (!rules_.furthest_wins && static_cast<int>(admitted.size()) < rules_.min_workers);
    if (step < 0 || (lack_one && !entry_.closed_port().empty())) return entry_;
    BeginRunFrom(latest);
    return Finish(survivors, newcomers, /*may_catch_up=*/false);
  }

  const MembershipLog& log_;
  const int64_t change_;
  const ChangeRules& rules_;
  const MembershipLog::Slot& slot_;
  const live::Entry& last_;
  live::Run run_;
  const bool is_given_up_;                // whether the run may start without absent members
  std::map<int, std::string> newest_;     // job, by site
  std::map<int, JobReport> job_reports_;  // by site
  std::vector<int> suspects_;
  bool is_in_doubt_ = false;  // whether the suspects live
  live::Entry entry_;
};

}  // namespace

std::optional<live::Entry> Decide(const MembershipLog& log, int64_t change,
                                  const ChangeRules& rules, const std::set<std::string>& gone,
                                  absl::Time now, PendingDecision* pending) {
  *pending = {};
  std::optional<live::Entry> entry =
      Decision(log, change, rules).Make(gone, now - log.slot(change).last_update, pending);
  if (entry) entry->set_unix_ms(absl::ToUnixMillis(now));
  return entry;
}

bool IsMemberBy(const live::Entry& entry, int site) {
  return absl::c_linear_search(entry.change().worker(), site);
}

}  // namespace starling
