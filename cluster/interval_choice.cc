#include "cluster/interval_choice.h"

#include <algorithm>
#include <cmath>

#include "cluster/closed_forms.h"
#include "cluster/exchange_costs.h"
#include "cluster/recursion.h"
#include "cluster/step_speedup.h"

namespace starling {
namespace {

constexpr double kLinkHeadroom = 1.15;  // for a link whose rate varies
constexpr double kMostCompressionShare = 0.04;

// A smaller difference in speed may be noise, and an idle step takes time too.
constexpr double kLeastSlowdown = 1.1;
constexpr double kLeastSlowdownMs = 5;

// A worker that trains too often holds up all others, so its share is mostly rounded down.
constexpr double kRoundingOffset = 0.25;

// Returns the step time that all workers are to keep on average.
double TargetStepMs(const IntervalProblem& problem) {
  double target = *std::min_element(problem.step_ms.begin(), problem.step_ms.end());
  for (size_t worker = 0; worker < problem.step_ms.size(); ++worker) {
    if (!problem.may_idle[worker]) target = std::max(target, problem.step_ms[worker]);
  }
  return target;
}

int TrainedStepsOf(double step_ms, double target_ms) {
  if (step_ms < std::max(kLeastSlowdown * target_ms, target_ms + kLeastSlowdownMs)) {
    return kIdlePeriod;
  }
  return std::max(2, static_cast<int>(kIdlePeriod * target_ms / step_ms + kRoundingOffset));
}

double DdpStepMs(const IntervalProblem& problem) {
  constexpr int kBuckets = 8;
  constexpr double kForwardShare = 1.0 / 3;
  const auto workers = static_cast<double>(problem.step_ms.size());
  const double slowest = *std::max_element(problem.step_ms.begin(), problem.step_ms.end());
  StepWork work;
  work.forward_ms = kForwardShare * slowest;
  work.backward_ms.assign(kBuckets, (slowest - work.forward_ms) / kBuckets);
  work.mb.assign(kBuckets, 2 * (workers - 1) / workers * problem.model_mb / kBuckets);
  return AllReduceStepMs(work, {0, problem.ms_per_mb}) + problem.latency_ms;
}

// What the workers' speeds and the link imply for any interval.
struct Pace {
  double step_ms = 0;  // the mean over idle and trained steps
  double workers = 0;  // each counted by its share of the steps
  ExchangeCost link;
};

struct Timing {
  int64_t interval = 1;
  int64_t delay = 1;
};

int64_t StepsFor(double ms, const IntervalProblem& problem, const Pace& pace) {
  const double steps = std::ceil(ms / pace.step_ms);
  return static_cast<int64_t>(std::clamp(steps, 1.0, static_cast<double>(problem.longest)));
}

// The link takes `slowdown` times as long as was measured.
double IntervalMs(const IntervalProblem& problem, const Pace& pace, const Timing& timing,
                  double slowdown) {
  const int64_t turns = std::min(problem.fragments, timing.interval / timing.delay);
  const auto waiting_ms = [&](int64_t fragments) {
    const double share = static_cast<double>(fragments) / static_cast<double>(problem.fragments);
    const double turn_ms = slowdown * pace.link.Ms(share * problem.exchange_mb);
    return std::max(0.0, turn_ms - static_cast<double>(timing.delay) * pace.step_ms);
  };
  const int64_t fewest = problem.fragments / turns;
  const int64_t larger_turns = problem.fragments % turns;
  const double waits_ms = static_cast<double>(turns - larger_turns) * waiting_ms(fewest) +
                          static_cast<double>(larger_turns) * waiting_ms(fewest + 1);
  const double sweeps = timing.delay < timing.interval ? 1 + kLateCorrectionCost : 1;
  return static_cast<double>(timing.interval) * pace.step_ms + waits_ms +
         sweeps * problem.compression_ms;
}

double FastestStepMs(const IntervalProblem& problem) {
  return *std::min_element(problem.step_ms.begin(), problem.step_ms.end());
}

double Speedup(const IntervalProblem& problem, const Pace& pace, const Timing& timing,
               double slowdown) {
  const double alone_ms = static_cast<double>(timing.interval) * FastestStepMs(problem);
  return StepSpeedup(pace.workers, timing.interval, timing.delay, problem.run_steps) * alone_ms /
         IntervalMs(problem, pace, timing, slowdown);
}

Timing TimingByCompressionShare(const IntervalProblem& problem, const Pace& pace) {
  const int64_t hiding = StepsFor(kLinkHeadroom * pace.link.Ms(problem.exchange_mb), problem, pace);
  const int64_t amortizing =
      StepsFor(problem.compression_ms / kMostCompressionShare, problem, pace);
  const int64_t interval = std::max({problem.shortest, hiding, amortizing});
  if (problem.delay > 0) return {interval, std::min(problem.delay, interval)};
  // An earlier delay costs another pass over the model, which pays only if it is much earlier.
  return {interval, 2 * hiding < interval ? hiding : interval};
}

// Of equally good ones it takes the shortest interval, and then the shortest delay.
Timing TimingByBestSpeedup(const IntervalProblem& problem, const Pace& pace) {
  Timing best;
  double best_speedup = -1;
  for (int64_t interval = problem.shortest; interval <= problem.longest; ++interval) {
    for (int64_t turns = std::min(problem.fragments, interval); turns >= 1; --turns) {
      const Timing timing{interval,
                          problem.delay > 0 ? std::min(problem.delay, interval) : interval / turns};
      const double speedup = Speedup(problem, pace, timing, kLinkHeadroom);
      if (speedup <= best_speedup) continue;
      best = timing;
      best_speedup = speedup;
    }
  }
  return best;
}

Pace PaceOf(const IntervalProblem& problem, const std::vector<int>& trained_steps) {
  Pace pace;
  double lag_ms = 0;
  for (size_t worker = 0; worker < problem.step_ms.size(); ++worker) {
    const double step_ms = problem.step_ms[worker];
    const int trained = trained_steps[worker];
    pace.step_ms = std::max(pace.step_ms, step_ms * trained / kIdlePeriod);
    // A worker that idles is ahead or behind by up to half of one of its steps.
    if (trained < kIdlePeriod) lag_ms = std::max(lag_ms, step_ms / 2);
    pace.workers += static_cast<double>(trained) / kIdlePeriod;
  }
  pace.link = {problem.latency_ms + lag_ms, problem.ms_per_mb};
  return pace;
}

IntervalChoice ChooseTiming(const IntervalProblem& problem, const std::vector<int>& trained_steps) {
  const Pace pace = PaceOf(problem, trained_steps);
  const Timing timing = problem.fragments > 1 ? TimingByBestSpeedup(problem, pace)
                                              : TimingByCompressionShare(problem, pace);
  return PredictInterval(problem, timing.interval, timing.delay, trained_steps);
}

}  // namespace

IntervalChoice ChooseInterval(const IntervalProblem& problem) {
  const double target_ms = TargetStepMs(problem);
  const std::vector<int> all_steps(problem.step_ms.size(), kIdlePeriod);
  std::vector<int> trained_steps;
  trained_steps.reserve(all_steps.size());
  for (const double step_ms : problem.step_ms)
    trained_steps.push_back(TrainedStepsOf(step_ms, target_ms));
  IntervalChoice choice = ChooseTiming(problem, trained_steps);
  if (problem.fragments == 1 || trained_steps == all_steps) return choice;
  // Idling saves no time where the link or the compression sets the pace.
  const IntervalChoice without_idling = ChooseTiming(problem, all_steps);
  return without_idling.speedup >= choice.speedup ? without_idling : choice;
}

IntervalChoice PredictInterval(const IntervalProblem& problem, int64_t interval, int64_t delay,
                               const std::vector<int>& trained_steps) {
  IntervalChoice choice{interval, delay, trained_steps};
  const Timing timing{interval, delay};
  const Pace pace = PaceOf(problem, trained_steps);
  double apart_per_ms = 0;
  for (const double step_ms : problem.step_ms) apart_per_ms += 1 / step_ms;
  const double fastest_ms = FastestStepMs(problem);
  const auto workers = static_cast<double>(problem.step_ms.size());
  const double trained = pace.workers * static_cast<double>(timing.interval);
  choice.goodput = trained / IntervalMs(problem, pace, timing, 1) / apart_per_ms;
  choice.goodput_of_fastest = 1 / fastest_ms / apart_per_ms;
  choice.goodput_of_all_reduce = workers / DdpStepMs(problem) / apart_per_ms;
  choice.speedup = Speedup(problem, pace, timing, 1);
  choice.speedup_of_all_reduce = StepSpeedupOfAllReduce(workers) * fastest_ms / DdpStepMs(problem);
  return choice;
}

}  // namespace starling
