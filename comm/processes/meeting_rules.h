// Decides for one worker whom it follows, when an era may begin and with whom. This is all that a
// Meeting does apart from messages, files and clocks, so that tests can imagine these.
#ifndef COMM_PROCESSES_MEETING_RULES_H_
#define COMM_PROCESSES_MEETING_RULES_H_

#include <atomic>
#include <cstdint>
#include <limits>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "comm/processes/meeting.h"
#include "comm/processes/meeting.pb.h"
#include "comm/processes/meeting_identities.h"

namespace starling {

// All times are seconds since some fixed point.
class MeetingRules {
 public:
  // The way to the others. What does not arrive is lost, and will be said again.
  class Wire {
   public:
    virtual ~Wire() = default;
    // Looks whether these workers, who do not answer, are to be found somewhere else now.
    virtual void Find(const std::set<int>& workers) = 0;
    virtual void Say(int to, const MeetingHello& hello) = 0;
    virtual void Answer(int to, const MeetingAnswer& answer) = 0;
  };

  // `options` and `wire` must outlive this object.
  MeetingRules(const Meeting::Options* options, Wire* wire, double now);

  enum class Next {
    kWait,    // for a message, or for next_beat()
    kBegin,   // an era with workers() from newest() on, which this worker leads; then call Begin
    kEnter,   // the era of invitation()
    kGiveUp,  // because of Failure()
  };
  // Says hello if it is time to, and returns what this worker should do now.
  Next Decide(double now);
  double next_beat() const { return next_beat_; }

  void OnHello(const MeetingHello& hello, double now);
  void OnAnswer(const MeetingAnswer& answer, double now);

  // Whether `worker` has been heard of, and that it cannot take part although it has not.
  bool Knows(int worker) const { return worker == me_ || identities_.IsKnown(worker); }
  void Refuse(int worker, const std::string& reason) { identities_.Refuse(worker, reason); }

  const std::vector<int>& workers() const { return here_; }
  const Writers& newest() const { return newest_; }
  // Invites all workers of the era. Others who say hello from now on must wait for its end.
  void Begin(const std::string& text, const std::string& channel, double now);

  const MeetingAnswer& invitation() const { return others_[lead_].answer; }

  absl::Status Failure();

  // Whether this worker only stays to tell the others why it cannot train with them.
  bool is_turned_away() const { return turned_away_; }

  // Any thread may call this.
  bool somebody_waits(double now) const { return now - waited_ <= silence_; }

 private:
  static constexpr double kNever = -std::numeric_limits<double>::infinity();

  // What this worker knows of another one.
  struct Other {
    MeetingAnswer answer;  // the last one, and when it came
    double answered = kNever;
    MeetingHello hello;  // the last one, and when it came
    double called = kNever;
  };

  bool Answers(int worker, double now) const { return now - others_[worker].answered <= silence_; }
  bool IsHere(int worker) const;
  int ChooseLead(double now) const;
  void SayHello(double now);
  void SayHelloTo(int to);
  void Answer(int to, double now);
  void AnswerAll(double now);
  Next Lead(double now);
  bool ExpectsMore() const;
  bool MayBegin(double now);
  bool HasMostWriters(const std::vector<int>& workers) const;
  bool HasFencedQuorum(const std::vector<int>& workers) const;
  int64_t HighestStep(double since) const;
  bool IsTurnedAway(double now);

  const Meeting::Options& options_;
  Wire& wire_;
  const int me_;
  const double beat_, silence_;
  double next_beat_, gives_up_;

  std::vector<Other> others_;  // by worker; the own entry stays empty
  int lead_;                   // whom this worker follows, or itself
  Writers newest_;
  double looked_ = kNever;  // for newest_

  MeetingIdentities identities_;
  int excluded_by_ = -1;     // the lead of an era that this worker does not fit
  double hopeful_;           // when those who fit could last have been enough
  double unknown_ = kNever;  // when somebody had last not been heard of
  bool turned_away_ = false;

  // What only a lead uses.
  std::vector<int> here_;               // who follows it, and itself
  int64_t question_;                    // whether all of them are ready to begin
  bool asked_ = false;                  // whether that question is open
  double no_quorum_;                    // when HasFencedQuorum was last false
  double too_few_;                      // when enough workers were missing the last time
  MeetingAnswer era_;                   // what its workers are told; ELSEWHERE until it begins
  std::atomic<double> waited_{kNever};  // when somebody who waits for its end last said hello
};

}  // namespace starling

#endif  // COMM_PROCESSES_MEETING_RULES_H_
