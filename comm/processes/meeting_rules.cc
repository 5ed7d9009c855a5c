#include "comm/processes/meeting_rules.h"

#include <algorithm>
#include <iterator>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "core/status.h"

namespace starling {
namespace {

// How long workers that cannot begin stay for those who have not come yet, to tell them why.
constexpr double kSecondsToExplain = 60;

// Returns those of `some` who are not in `all`. Both are sorted.
std::vector<int> Missing(const std::vector<int>& some, const std::vector<int>& all) {
  std::vector<int> missing;
  std::set_difference(some.begin(), some.end(), all.begin(), all.end(),
                      std::back_inserter(missing));
  return missing;
}

// Returns for instance "worker 3" or "workers 3, 5".
std::string Names(const std::vector<int>& workers) {
  if (workers.empty()) return "the others to be ready";
  return absl::StrCat(workers.size() == 1 ? "worker " : "workers ", absl::StrJoin(workers, ", "));
}

}  // namespace

MeetingRules::MeetingRules(const Meeting::Options* options, Wire* wire, double now)
    : options_(*options),
      wire_(*wire),
      me_(options->worker),
      beat_(absl::ToDoubleSeconds(options->beat)),
      silence_(std::max(10 * beat_,
                        std::min(absl::ToDoubleSeconds(options->network.silence) / 10, 3.0))),
      next_beat_(now),
      gives_up_(now + absl::ToDoubleSeconds(options->patience)),
      others_(options->workers),
      lead_(me_),
      identities_(options),
      hopeful_(now),
      question_(static_cast<int64_t>(1e6 * now)),  // Earlier processes have asked others.
      no_quorum_(now),
      too_few_(now) {}

MeetingRules::Next MeetingRules::Decide(double now) {
  const int before = lead_;
  lead_ = ChooseLead(now);
  if (now >= next_beat_ || lead_ != before) {
    SayHello(now);
    next_beat_ = now + beat_;
  }
  if (IsTurnedAway(now)) return Next::kGiveUp;
  const Next next = lead_ == me_                                             ? Lead(now)
                    : others_[lead_].answer.state() == MeetingAnswer::BEGINS ? Next::kEnter
                                                                             : Next::kWait;
  return next == Next::kWait && now > gives_up_ ? Next::kGiveUp : next;
}

// Returns the lead of an era that is under way, if there is one. Otherwise returns the lowest
// worker that leads a meeting, which may be this one.
int MeetingRules::ChooseLead(double now) const {
  int lowest = me_;
  for (int i = 0; i < options_.workers; ++i) {
    if (!Answers(i, now)) continue;
    const MeetingAnswer::State state = others_[i].answer.state();
    if (state == MeetingAnswer::LATER || state == MeetingAnswer::BEGINS) return i;
    if (state == MeetingAnswer::NOW) lowest = std::min(lowest, i);
  }
  return lowest;
}

// Says hello to the lead. Who leads says it to everybody instead, because any of them may lead an
// era that is under way. So does who knows of a misfit, to learn how many are on each side.
void MeetingRules::SayHello(double now) {
  if (lead_ == me_ || now - looked_ >= 10 * beat_) {
    newest_ = options_.newest();
    looked_ = now;
    CHECK(!newest_.workers.empty());
  }
  if (lead_ != me_ && identities_.Misfits().empty()) return SayHelloTo(lead_);
  std::set<int> silent;
  for (int i = 0; i < options_.workers; ++i) {
    if (i != me_ && !Answers(i, now)) silent.insert(i);
  }
  if (!silent.empty()) wire_.Find(silent);
  for (int i = 0; i < options_.workers; ++i) {
    if (i != me_) SayHelloTo(i);
  }
}

void MeetingRules::SayHelloTo(int to) {
  MeetingHello hello;
  hello.set_to(to);
  hello.set_from(me_);
  hello.set_follows(to == lead_);
  hello.set_question(others_[to].answer.question());
  hello.set_step(newest_.step);
  *hello.mutable_identity() = identities_.For(to);
  wire_.Say(to, hello);
}

void MeetingRules::OnHello(const MeetingHello& hello, double now) {
  const int from = hello.from();
  if (from < 0 || from >= options_.workers || from == me_) return;
  if (identities_.Hear(from, hello.identity())) {
    others_[from].hello = hello;
    others_[from].called = now;
  } else {
    others_[from] = {};
  }
  Answer(from, now);
}

void MeetingRules::Answer(int to, double now) {
  const MeetingHello& hello = others_[to].hello;
  MeetingAnswer answer;
  if (era_.state() == MeetingAnswer::BEGINS) {
    // Who belongs to the era has said that it is ready. In a fresh process it does not know the
    // question any more.
    if (hello.question() == question_ && IsHere(to)) {
      answer = era_;
    } else {
      answer.set_state(MeetingAnswer::LATER);
      if (hello.follows()) waited_ = now;
    }
  } else if (lead_ == me_) {
    answer.set_state(MeetingAnswer::NOW);
    answer.set_question(question_);
    answer.mutable_workers()->Add(here_.begin(), here_.end());
  }
  answer.set_from(me_);
  *answer.mutable_identity() = identities_.For(to);
  wire_.Answer(to, answer);
}

void MeetingRules::AnswerAll(double now) {
  for (int i : here_) {
    if (i != me_) Answer(i, now);
  }
}

void MeetingRules::OnAnswer(const MeetingAnswer& answer, double now) {
  const int from = answer.from();
  if (from < 0 || from >= options_.workers || from == me_) return;
  Other& other = others_[from];
  if (!identities_.Hear(from, answer.identity())) {
    other = {};
    if (identities_.IsMisfit(from) && answer.state() == MeetingAnswer::LATER) excluded_by_ = from;
    return;
  }
  const bool asks = from == lead_ && answer.question() != other.answer.question();
  other.answer = answer;
  other.answered = now;
  // The time while an era goes on elsewhere does not count.
  if (answer.state() == MeetingAnswer::LATER) {
    gives_up_ = now + absl::ToDoubleSeconds(options_.patience);
  }
  if (asks) SayHelloTo(from);  // The lead waits for this.
}

bool MeetingRules::IsHere(int worker) const {
  return std::binary_search(here_.begin(), here_.end(), worker);
}

// Begins when enough workers have come, and all of them have said since that they are ready. So
// nobody is counted who has just been lost.
MeetingRules::Next MeetingRules::Lead(double now) {
  std::vector<int> here;
  bool ready = true;
  for (int i = 0; i < options_.workers; ++i) {
    const Other& other = others_[i];
    if (i != me_ && (!other.hello.follows() || now - other.called > silence_)) continue;
    here.push_back(i);
    ready = ready && (i == me_ || other.hello.question() == question_);
  }
  const bool asked = asked_ && here == here_;
  here_ = std::move(here);
  asked_ = MayBegin(now);
  if (!asked_) return Next::kWait;
  if (!asked) {
    ++question_;
    AnswerAll(now);
    return Next::kWait;
  }
  // An era that was under way may have completed another checkpoint a moment ago.
  return ready && options_.newest().step == newest_.step ? Next::kBegin : Next::kWait;
}

bool MeetingRules::HasMostWriters(const std::vector<int>& workers) const {
  const std::vector<int>& writers = newest_.workers;
  const size_t come = writers.size() - Missing(writers, workers).size();
  return 2 * come > writers.size() ||
         (2 * come == writers.size() &&
          std::binary_search(workers.begin(), workers.end(), writers.front()));
}

bool MeetingRules::HasFencedQuorum(const std::vector<int>& workers) const {
  return options_.fenced && 2 * static_cast<int>(workers.size()) > options_.workers &&
         Missing(newest_.workers, workers).size() < newest_.workers.size();
}

// Returns the newest checkpoint that those see who have said hello `since` then.
int64_t MeetingRules::HighestStep(double since) const {
  int64_t highest = 0;
  for (const Other& other : others_) {
    if (other.called >= since) highest = std::max(highest, other.hello.step());
  }
  return highest;
}

bool MeetingRules::ExpectsMore() const {
  for (int i = 0; i < options_.workers; ++i) {
    if (!IsHere(i) && !(options_.is_gone && options_.is_gone(i))) return true;
  }
  return false;
}

// Returns whether an era may begin with those who are here, and need not wait for others.
bool MeetingRules::MayBegin(double now) {
  const bool all = Missing(Missing(newest_.workers, here_), identities_.Misfits()).empty();
  const bool has_begun = newest_.step > 0;
  if (!HasFencedQuorum(here_)) no_quorum_ = now;
  const bool by_writers = HasMostWriters(here_) && (all || has_begun);
  const bool by_store =
      HasFencedQuorum(here_) &&
      (has_begun || now - no_quorum_ >= absl::ToDoubleSeconds(options_.start_patience));
  const bool enough = (by_writers || by_store) &&
                      static_cast<int>(here_.size()) >= options_.min_workers &&
                      newest_.step >= HighestStep(now - silence_);  // NFS may show new files late.
  if (!enough) too_few_ = now;
  // Somebody who has waited for the end of an era notices it after silence_, and then comes.
  const double wait = !ExpectsMore()           ? 0
                      : all || options_.fenced ? silence_ + 5 * beat_
                                               : std::max(40 * beat_, silence_ + 20 * beat_);
  return enough && now - too_few_ >= wait;
}

// Returns whether this worker should leave because of those who do not fit it. It stays a little,
// so that they learn the reason too.
bool MeetingRules::IsTurnedAway(double now) {
  if (excluded_by_ >= 0 && !identities_.IsMisfit(excluded_by_)) excluded_by_ = -1;
  std::vector<int> everybody(options_.workers);
  std::iota(everybody.begin(), everybody.end(), 0);
  const std::vector<int> may_fit = Missing(everybody, identities_.Misfits());
  // A run that has begun waits for a machine that returns with a mistake, as for one that is away.
  const bool has_hope =
      may_fit.size() == everybody.size() ||
      ((HasMostWriters(may_fit) || HasFencedQuorum(may_fit)) &&
       (newest_.step > 0 || static_cast<int>(may_fit.size()) >= options_.min_workers));
  turned_away_ = !has_hope || excluded_by_ >= 0;
  if (!turned_away_) {
    hopeful_ = now;
    return false;
  }
  const bool all_know = excluded_by_ >= 0 || std::all_of(everybody.begin(), everybody.end(),
                                                         [this](int i) { return Knows(i); });
  if (!all_know) unknown_ = now;
  return now - hopeful_ >= kSecondsToExplain || now - std::max(hopeful_, unknown_) >= 2 * silence_;
}

void MeetingRules::Begin(const std::string& text, const std::string& channel, double now) {
  era_.set_state(MeetingAnswer::BEGINS);
  era_.set_question(question_);
  era_.mutable_workers()->Add(here_.begin(), here_.end());
  era_.set_step(newest_.step);
  era_.set_text(text);
  era_.set_channel(channel);
  AnswerAll(now);
}

absl::Status MeetingRules::Failure() {
  const std::vector<int> misfits = identities_.Misfits();
  if (turned_away_) {
    return absl::FailedPreconditionError(
        absl::StrCat("worker ", me_, " cannot train with ", Names(misfits), ": ",
                     identities_.reason(excluded_by_ >= 0 ? excluded_by_ : misfits[0])));
  }
  newest_ = options_.newest();  // Who follows has not looked for a while.
  const std::string waited = absl::StrCat("worker ", me_, " has waited ",
                                          absl::FormatDuration(options_.patience), " for ");
  if (const int64_t highest = HighestStep(kNever); newest_.step < highest) {
    return absl::UnavailableError(absl::StrCat(
        waited, "the checkpoint after step ", highest, ", which another worker sees",
        options_.network.sites.empty()
            ? absl::StrCat("; is ", options_.directory, " the same directory on all machines?")
            : ""));
  }
  const auto& told = others_[lead_].answer.workers();
  const std::vector<int> missing =
      Missing(newest_.workers, lead_ == me_ ? here_ : std::vector<int>(told.begin(), told.end()));
  if (newest_.step == 0) {
    return absl::UnavailableError(absl::StrCat(waited, Names(missing), "; the run begins when all ",
                                               options_.workers, " have come"));
  }
  return absl::UnavailableError(absl::StrCat(
      waited, Names(missing), "; to go on after step ", newest_.step, ", it needs at least ",
      options_.min_workers, " workers, and more than half of those who were there: ",
      absl::StrJoin(newest_.workers, ", "),
      ". Start all workers again with --resume, on whatever machines there are"));
}

}  // namespace starling
