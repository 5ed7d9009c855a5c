// Decides from the members' measured times on the interval, the delay and the idle steps of local
// steps. All members give it the same numbers, and so decide alike.
//
// Probes give the first choice, also after each change of members. From then on each window of
// ordinary steps is a review, and only several reviews in a row change the choice.
#ifndef CLUSTER_INTERVAL_CONTROLLER_H_
#define CLUSTER_INTERVAL_CONTROLLER_H_

#include <cstdint>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "cluster/interval_choice.h"
#include "cluster/job_measurement.h"

namespace starling {

// One member's measurements. The compression and the exchange are those of a whole interval.
struct MemberTimes {
  double step_ms = 0;
  double shortest_step_ms = 0;
  double compression_ms = 0;
  double latency_ms = 0;
  double exchange_ms = 0;
  double exchange_mb = 0;
  bool may_idle = false;
  int64_t run_steps = 0;  // if the length of the run is known
  double most_overlap_ms = std::numeric_limits<double>::infinity();  // as in JobMeasurement

  // Only a window has these.
  double evaluation_ms = 0;
  double lead_ms = 0;     // by which a site seems to begin its turns before the last one
  double waiting_ms = 0;  // in a step, for the turns of the others
};

// Counts the reviews in a row that favour a change, so that noise causes none. To slow down is to
// mix or train less often. The more that gains, the fewer reviews it needs, because workers are
// waiting. To speed up needs more reviews each time that it was taken back.
struct Hysteresis {
  static constexpr int kFewestToSpeedUp = 3;

  struct Proposal {
    bool slows_down = false;
    int64_t interval = 0;
    double gain = 0;  // in the speed-up, as a share of it
    bool begins_idling = false;
    bool is_doubtful = false;
  };

  // Counts a review that favours a change, and returns whether to make it.
  bool Confirms(const Proposal& proposal);
  void Reset();

  int reviews = 0;
  bool slows_down = false;
  bool has_sped_up = false;  // in the last change
  int reviews_to_speed_up = kFewestToSpeedUp;
  int64_t interval = 0;  // that the last of the reviews has favoured
  double gains = 0;      // their sum
};

// What the controller remembers. Checkpoints hold it, and a site that joins receives it.
struct IntervalState {
  double latency_ms = 0;  // These two are from the last probes.
  double first_transfer_ms = 0;
  double transfer_ms = 0;      // of an interval, as the present choice assumes
  double message_steps = 0;    // the time to send one message to one peer
  double single_turn_ms = 0;   // the work of a turn for the whole model, if the probes had one
  double turn_ms = 0;          // the part of any turn's work that does not depend on its size
  double jitter_ms = 0;        // that has led to the present choice; each review forgets a little
  int64_t catch_up_steps = 0;  // by which a slow site's evaluation outlasts the others'
  Hysteresis hysteresis;
};

// What is known of a run without timing it.
struct IntervalRun {
  LocalSteps recipe;  // without its costs
  double model_mb = 0;
  bool is_at_sites = false;
  bool has_learners = false;  // A site downloads the state, which takes part of the link.
  IntervalChoice running;     // Only its interval, its delay and its trained steps are read.
};

// A choice, with the job for which it was predicted.
struct IntervalDecision {
  JobMeasurement job;
  LocalSteps recipe;
  IntervalChoice choice;
  bool changes = false;  // Otherwise `choice` is the running one.
};

// Makes one decision for `run`, and updates `state`. The times are those of two or more members.
class IntervalController {
 public:
  IntervalController(IntervalRun run, IntervalState* state) : run_(std::move(run)), state_(state) {}

  IntervalDecision AfterProbes(const std::vector<MemberTimes>& times);

  // Returns nothing if the window does not show the link.
  std::optional<IntervalDecision> AfterWindow(std::vector<MemberTimes> times);

 private:
  IntervalDecision Describe(const std::vector<MemberTimes>& times) const;
  int64_t Turns() const;
  int64_t CatchUpSteps(const std::vector<MemberTimes>& times) const;
  void RemoveWaitsFromLink(std::vector<MemberTimes>* times) const;
  void MeasureTurnCost(LocalSteps* recipe);
  IntervalChoice PredictRunning(const JobMeasurement& job, const LocalSteps& recipe) const;
  double JitterMs(const IntervalDecision& measured, double waiting_ms) const;
  bool MayBeBursts(const IntervalDecision& measured) const;
  std::optional<IntervalChoice> BetterChoice(const IntervalDecision& measured);
  void Adopt(const IntervalDecision& decision, const std::vector<MemberTimes>& times);

  IntervalRun run_;
  IntervalState* state_;
};

}  // namespace starling

#endif  // CLUSTER_INTERVAL_CONTROLLER_H_
