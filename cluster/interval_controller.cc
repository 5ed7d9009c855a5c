#include "cluster/interval_controller.h"

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "core/turns.h"

namespace starling {
namespace {

constexpr int kReviewsToSlowDown = 2;
constexpr int kReviewsToBeginIdling = 4;  // A machine is often busy for a moment.
constexpr double kGainsToSlowDown = 1;    // Waiting has then cost the time of one window.
constexpr int kOutageFactor = 4;  // A review that wants so much longer an interval saw an outage.
constexpr int kBackoff = 4;
constexpr int kMostReviews = 192;
constexpr int kFactorForDoubt = 16;

constexpr double kClearGain = 1.04;      // as a factor on the speed-up
constexpr int64_t kLongestCatchUp = 32;  // A longer time without mixing loses more than it saves.
constexpr double kSameRate = 1.5;        // Two measurements of one link differ by less.
constexpr double kLargestBurstMb = 0.25;
constexpr double kKeptJitter = 0.995;  // in each review

constexpr double kUsualTurnMs = 1;  // of Python, the screening and the transport
constexpr int64_t kFewestTurnsToMeasure = 4;

template <typename T>
T Least(const std::vector<MemberTimes>& times, T MemberTimes::*field) {
  T least = times.front().*field;
  for (const MemberTimes& member : times) least = std::min(least, member.*field);
  return least;
}

template <typename T>
T Most(const std::vector<MemberTimes>& times, T MemberTimes::*field) {
  T most = times.front().*field;
  for (const MemberTimes& member : times) most = std::max(most, member.*field);
  return most;
}

// Returns an interval's work over its `compression_ms`.
double Sweeps(bool has_late_correction) {
  return has_late_correction ? 1 + kLateCorrectionCost : 1;
}

// Moves `turn_ms` for each turn out of `compression_ms`, which has had all the work.
void SplitWork(double turn_ms, int64_t turns, bool has_late_correction, LocalSteps* recipe) {
  const double work_ms = recipe->compression_ms * Sweeps(has_late_correction);
  const auto count = static_cast<double>(turns);
  recipe->turn_ms = std::min(turn_ms, work_ms / count);
  recipe->compression_ms = (work_ms - count * recipe->turn_ms) / Sweeps(has_late_correction);
}

// How the members' trained steps differ between two choices.
struct IdlingChange {
  bool grows = false;
  bool begins = false;
  bool ends = false;
};

IdlingChange CompareIdling(const IntervalChoice& present, const IntervalChoice& best) {
  IdlingChange change;
  for (size_t member = 0; member < present.trained_steps.size(); ++member) {
    const int now = present.trained_steps[member];
    const int better = best.trained_steps[member];
    change.grows |= better < now;
    change.begins |= better < now && now == kIdlePeriod;
    change.ends |= now < better && better == kIdlePeriod;
  }
  return change;
}

}  // namespace

void Hysteresis::Reset() {
  reviews = 0;
  gains = 0;
}

bool Hysteresis::Confirms(const Proposal& proposal) {
  if (proposal.slows_down != slows_down || proposal.interval > kOutageFactor * interval) Reset();
  ++reviews;
  gains += proposal.gain;
  interval = proposal.interval;
  slows_down = proposal.slows_down;

  int needed = slows_down ? kReviewsToSlowDown : reviews_to_speed_up;
  if (proposal.is_doubtful) needed = std::min(kFactorForDoubt * needed, kMostReviews);
  if (proposal.begins_idling) needed = kReviewsToBeginIdling;
  if (reviews < needed || (slows_down && gains < kGainsToSlowDown)) return false;

  if (slows_down && has_sped_up) {
    reviews_to_speed_up = std::min(kBackoff * reviews_to_speed_up, kMostReviews);
  }
  has_sped_up = !slows_down;
  Reset();
  return true;
}

IntervalDecision IntervalController::AfterProbes(const std::vector<MemberTimes>& times) {
  IntervalDecision decision = Describe(times);
  const int64_t turns = Turns();
  const double work_ms = decision.recipe.compression_ms * Sweeps(turns > 1);
  if (state_->turn_ms == 0) {
    state_->turn_ms = std::min(kUsualTurnMs, work_ms / static_cast<double>(turns) / 2);
  }
  state_->single_turn_ms = turns == 1 ? work_ms : 0;
  SplitWork(state_->turn_ms, turns, turns > 1, &decision.recipe);

  decision.choice = ChooseInterval(decision.job, decision.recipe);
  decision.changes = true;
  Adopt(decision, times);
  state_->latency_ms = decision.job.latency_ms;
  state_->first_transfer_ms = state_->transfer_ms;
  return decision;
}

std::optional<IntervalDecision> IntervalController::AfterWindow(std::vector<MemberTimes> times) {
  if (run_.recipe.interval == 0) state_->catch_up_steps = CatchUpSteps(times);
  if (run_.has_learners) return std::nullopt;

  RemoveWaitsFromLink(&times);
  IntervalDecision decision = Describe(times);
  MeasureTurnCost(&decision.recipe);
  // The others have also waited for the slowest member's steady lag.
  decision.job.jitter_ms = JitterMs(decision, Least(times, &MemberTimes::waiting_ms));

  const std::optional<IntervalChoice> better = BetterChoice(decision);
  decision.changes = better.has_value();
  decision.choice = better ? *better : PredictRunning(decision.job, decision.recipe);
  if (decision.changes) Adopt(decision, times);
  return decision;
}

IntervalDecision IntervalController::Describe(const std::vector<MemberTimes>& times) const {
  IntervalDecision described;
  JobMeasurement& job = described.job;
  const double fastest_ms = Least(times, &MemberTimes::step_ms);
  for (const MemberTimes& member : times) {
    job.node.push_back(static_cast<int>(job.step_ms.size()));
    job.step_ms.push_back(member.step_ms);
    // A few steps of varying length must not make an equal site idle for good.
    job.may_idle.push_back(member.may_idle && member.shortest_step_ms > fastest_ms);
  }
  const double exchange_ms = Most(times, &MemberTimes::exchange_ms);
  const double exchange_mb = Most(times, &MemberTimes::exchange_mb);
  job.latency_ms = std::min(exchange_ms, Least(times, &MemberTimes::latency_ms));
  job.ms_per_mb = (exchange_ms - job.latency_ms) / std::max(exchange_mb, 1e-6);
  job.model_mb = run_.model_mb;
  job.run_steps = Most(times, &MemberTimes::run_steps);
  job.most_overlap_ms = Least(times, &MemberTimes::most_overlap_ms);

  described.recipe = run_.recipe;
  described.recipe.compression_ms = Most(times, &MemberTimes::compression_ms);
  described.recipe.exchange_mb = exchange_mb;
  return described;
}

int64_t IntervalController::Turns() const {
  return CountTurns(run_.recipe.fragments, run_.running.interval, run_.running.delay);
}

// Returns the steps for which the others would wait for the evaluations of sites that idle.
int64_t IntervalController::CatchUpSteps(const std::vector<MemberTimes>& times) const {
  std::vector<MemberTimes> slow;
  std::vector<MemberTimes> fast;
  for (size_t member = 0; member < times.size(); ++member) {
    (run_.running.trained_steps[member] < kIdlePeriod ? slow : fast).push_back(times[member]);
  }
  if (slow.empty() || fast.empty()) return 0;
  const double longer_ms =
      Most(slow, &MemberTimes::evaluation_ms) - Most(fast, &MemberTimes::evaluation_ms);
  const int64_t steps = std::llrint(longer_ms / Most(fast, &MemberTimes::step_ms));
  return steps > 1 ? std::min(steps, kLongestCatchUp) : 0;
}

// In one job, all exchanges but the shortest include a wait for the slowest worker. A lead that all
// sites see is latency, unless idle steps let them lead by turns.
void IntervalController::RemoveWaitsFromLink(std::vector<MemberTimes>* times) const {
  const std::vector<int>& trained = run_.running.trained_steps;
  const bool idles = *std::min_element(trained.begin(), trained.end()) < kIdlePeriod;
  const double lead_ms = idles ? 0 : Least(*times, &MemberTimes::lead_ms);
  const double shortest_ms = Least(*times, &MemberTimes::exchange_ms);
  for (MemberTimes& member : *times) {
    if (run_.is_at_sites) {
      member.latency_ms += lead_ms;
      member.exchange_ms += lead_ms;
    } else {
      member.exchange_ms = shortest_ms;
    }
  }
}

// Compares the work of many turns with that of the probes' single one, if it has both.
void IntervalController::MeasureTurnCost(LocalSteps* recipe) {
  const int64_t turns = Turns();
  if (turns >= kFewestTurnsToMeasure && state_->single_turn_ms > 0) {
    const double sweeps = Sweeps(/*has_late_correction=*/true);
    const double excess_ms = sweeps * (recipe->compression_ms - state_->single_turn_ms);
    state_->turn_ms = std::max(0.0, excess_ms / (static_cast<double>(turns) - sweeps));
  }
  SplitWork(state_->turn_ms, turns, run_.running.delay < run_.running.interval, recipe);
}

IntervalChoice IntervalController::PredictRunning(const JobMeasurement& job,
                                                  const LocalSteps& recipe) const {
  const IntervalChoice& running = run_.running;
  return PredictInterval(job, recipe, running.interval, running.delay, running.trained_steps);
}

// Returns the jitter that explains what the link does not of the wait in a step.
double IntervalController::JitterMs(const IntervalDecision& measured, double waiting_ms) const {
  JobMeasurement jittery = measured.job;
  jittery.jitter_ms = 1;
  JobMeasurement without_link = measured.job;
  without_link.latency_ms = 0;
  without_link.ms_per_mb = 0;

  const double steady_ms = PredictRunning(measured.job, measured.recipe).step_ms;
  const double for_link_ms = steady_ms - PredictRunning(without_link, measured.recipe).step_ms;
  const double share_left = PredictRunning(jittery, measured.recipe).step_ms - steady_ms;
  return share_left > 0 ? std::max(0.0, waiting_ms - for_link_ms) / share_left : 0;
}

// Returns whether a link that has held the sites up may only seem faster, now that it has pauses.
// A traffic shaper lets short bursts pass at once.
bool IntervalController::MayBeBursts(const IntervalDecision& measured) const {
  const double exchange_mb = measured.recipe.exchange_mb;
  const bool has_slowed_down = state_->transfer_ms > kSameRate * state_->first_transfer_ms;
  const bool has_backed_off = state_->hysteresis.reviews_to_speed_up > Hysteresis::kFewestToSpeedUp;
  const bool seems_faster = measured.job.ms_per_mb * exchange_mb < state_->transfer_ms;
  const bool has_small_turns = exchange_mb / static_cast<double>(Turns()) < kLargestBurstMb;
  return run_.is_at_sites && has_small_turns && (has_slowed_down || has_backed_off) && seems_faster;
}

// Counts one review, and returns the choice to change to, if any.
std::optional<IntervalChoice> IntervalController::BetterChoice(const IntervalDecision& measured) {
  JobMeasurement job = measured.job;
  IntervalChoice best = ChooseInterval(job, measured.recipe);
  if (state_->jitter_ms > job.jitter_ms && best.delay < run_.running.delay) {
    // A delay that hides the jitter also keeps the waits from showing it.
    job.jitter_ms = state_->jitter_ms;
    best = ChooseInterval(job, measured.recipe);
  }
  state_->jitter_ms *= kKeptJitter;

  const IntervalChoice present = PredictRunning(job, measured.recipe);
  const IdlingChange idling = CompareIdling(present, best);
  if (best.speedup < kClearGain * present.speedup && !idling.ends) {
    state_->hysteresis.Reset();
    return std::nullopt;
  }
  Hysteresis::Proposal proposal;
  const bool delays_more = best.interval == present.interval && best.delay > present.delay;
  proposal.slows_down = best.interval > present.interval || delays_more || idling.grows;
  proposal.interval = best.interval;
  proposal.gain = best.speedup / present.speedup - 1;
  proposal.begins_idling = idling.begins;
  proposal.is_doubtful = best.interval < present.interval && !idling.ends && MayBeBursts(measured);
  if (!state_->hysteresis.Confirms(proposal)) return std::nullopt;
  state_->jitter_ms = job.jitter_ms;
  return best;
}

void IntervalController::Adopt(const IntervalDecision& decision,
                               const std::vector<MemberTimes>& times) {
  const double exchange_ms = Most(times, &MemberTimes::exchange_ms);
  const auto peers = static_cast<double>(times.size() - 1);
  state_->message_steps = exchange_ms / peers / decision.job.FastestStepMs();
  state_->transfer_ms = exchange_ms - decision.job.latency_ms;
}

}  // namespace starling
