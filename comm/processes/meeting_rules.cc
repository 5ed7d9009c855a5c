#include "comm/processes/meeting_rules.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"

namespace starling {
namespace {

// How long workers that cannot begin stay for those who have not come yet, to tell them why.
constexpr double kSecondsToExplain = 60;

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
      identities_(options),
      hopeful_(now),
      question_(static_cast<int64_t>(1e6 * now)) {}  // Earlier processes have asked others.

MeetingRules::Next MeetingRules::Decide(double now) {
  if (now >= next_beat_) {
    SayHello(now);
    next_beat_ = now + beat_;
  }
  if (IsTurnedAway(now)) return Next::kGiveUp;
  const Next next =
      me_ == 0 ? Lead(now)
      : invitation().state() == MeetingAnswer::BEGINS && now - others_[0].answered <= silence_
          ? Next::kEnter
          : Next::kWait;
  return next == Next::kWait && now > gives_up_ ? Next::kGiveUp : next;
}

// Until the lead answers, and if somebody does not fit, all say hello to all.
void MeetingRules::SayHello(double now) {
  const auto answers = [&](int worker) { return now - others_[worker].answered <= silence_; };
  if (me_ != 0 && answers(0) && identities_.Misfits().empty()) return SayHelloTo(0);
  std::set<int> silent;
  for (int i = 0; i < options_.workers; ++i) {
    if (i != me_ && !answers(i)) silent.insert(i);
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
  hello.set_follows(to == 0);
  hello.set_question(others_[to].answer.question());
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
    if (hello.question() == question_) {
      answer = era_;
    } else {
      answer.set_state(MeetingAnswer::LATER);
      if (hello.follows()) waited_ = now;
    }
  } else if (me_ == 0) {
    answer.set_state(MeetingAnswer::NOW);
    answer.set_question(question_);
    answer.mutable_workers()->Add(here_.begin(), here_.end());
  }
  answer.set_from(me_);
  *answer.mutable_identity() = identities_.For(to);
  wire_.Answer(to, answer);
}

void MeetingRules::OnAnswer(const MeetingAnswer& answer, double now) {
  const int from = answer.from();
  if (from < 0 || from >= options_.workers || from == me_) return;
  Other& other = others_[from];
  if (!identities_.Hear(from, answer.identity())) {
    other = {};
    return;
  }
  const bool asks = from == 0 && answer.question() != other.answer.question();
  other.answer = answer;
  other.answered = now;
  if (asks) SayHelloTo(from);  // The lead waits for this.
}

// Begins when all have come, and have said since that they are ready. So nobody is counted who has
// just been lost.
MeetingRules::Next MeetingRules::Lead(double now) {
  here_ = {me_};
  bool ready = true;
  for (int i = 1; i < options_.workers; ++i) {
    if (now - others_[i].called <= silence_) here_.push_back(i);
    ready = ready && others_[i].hello.question() == question_;
  }
  const bool asked = std::exchange(asked_, static_cast<int>(here_.size()) == options_.workers);
  if (!asked_) return Next::kWait;
  if (!asked) {
    ++question_;
    for (int i = 1; i < options_.workers; ++i) Answer(i, now);
  }
  if (!asked || !ready) return Next::kWait;
  newest_ = options_.newest ? options_.newest() : Writers{0, here_};
  return Next::kBegin;
}

// Returns whether this worker should leave because of those who do not fit it. It stays a little,
// so that they learn the reason too.
bool MeetingRules::IsTurnedAway(double now) {
  turned_away_ = !identities_.Misfits().empty();
  if (!turned_away_) {
    hopeful_ = now;
    return false;
  }
  for (int i = 0; i < options_.workers; ++i) {
    if (!Knows(i)) unknown_ = now;
  }
  return now - hopeful_ >= kSecondsToExplain || now - std::max(hopeful_, unknown_) >= 2 * silence_;
}

void MeetingRules::Begin(const std::string& text, const std::string& channel, double now) {
  era_.set_state(MeetingAnswer::BEGINS);
  era_.set_question(question_);
  era_.mutable_workers()->Add(here_.begin(), here_.end());
  era_.set_step(newest_.step);
  era_.set_text(text);
  era_.set_channel(channel);
  for (int i = 1; i < options_.workers; ++i) Answer(i, now);
}

absl::Status MeetingRules::Failure() {
  const std::vector<int> misfits = identities_.Misfits();
  if (turned_away_) {
    return absl::FailedPreconditionError(absl::StrCat("worker ", me_, " cannot train with ",
                                                      Names(misfits), ": ",
                                                      identities_.reason(misfits[0])));
  }
  std::vector<int> missing;
  const bool has_list = me_ == 0 || !invitation().workers().empty();
  for (int i = 0; i < options_.workers; ++i) {
    const bool is_here = me_ == 0 ? absl::c_linear_search(here_, i)
                                  : absl::c_linear_search(invitation().workers(), i);
    if (has_list ? !is_here : i != me_ && !Knows(i)) missing.push_back(i);
  }
  return absl::UnavailableError(
      absl::StrCat("worker ", me_, " has waited ", absl::FormatDuration(options_.patience), " for ",
                   Names(missing), "; the run begins when all ", options_.workers, " have come"));
}

}  // namespace starling
