#include "cluster/interval_choice.h"

#include <algorithm>

#include "cluster/exchange_costs.h"
#include "cluster/step_speedup.h"
#include "core/turns.h"

namespace starling {
namespace {

constexpr double kLinkHeadroom = 1.15;  // for a link whose rate varies

// A smaller difference in speed may be noise, and an idle step takes time too.
constexpr double kLeastSlowdown = 1.1;
constexpr double kLeastSlowdownMs = 5;

// A worker that trains too often holds up all others, so its share is mostly rounded down.
constexpr double kRoundingOffset = 0.25;

constexpr int64_t kFewestMixings = 4;  // in a run whose length is known

// Nothing hides the four exchanges of the first measurement, or the final average of four bits.
constexpr double kExchangesAtEdges = 8;

// A job with its method, and the limits of the interval.
struct IntervalProblem {
  const JobMeasurement& job;
  const LocalSteps& recipe;

  int64_t shortest() const { return std::max<int64_t>(recipe.interval, 1); }

  int64_t longest() const {
    if (recipe.interval > 0) return recipe.interval;
    if (job.run_steps == 0) return kLongestInterval;
    return std::clamp<int64_t>(job.run_steps / kFewestMixings, 1, kLongestInterval);
  }
};

// Returns the step time that all workers are to keep on average.
double TargetStepMs(const IntervalProblem& problem) {
  double target = problem.job.FastestStepMs();
  for (size_t worker = 0; worker < problem.job.step_ms.size(); ++worker) {
    if (!problem.job.may_idle[worker]) target = std::max(target, problem.job.step_ms[worker]);
  }
  return target;
}

int TrainedStepsOf(double step_ms, double target_ms) {
  if (step_ms < std::max(kLeastSlowdown * target_ms, target_ms + kLeastSlowdownMs)) {
    return kIdlePeriod;
  }
  return std::max(2, static_cast<int>(kIdlePeriod * target_ms / step_ms + kRoundingOffset));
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

// The link takes `slowdown` times as long as was measured.
double IntervalMs(const IntervalProblem& problem, const Pace& pace, const Timing& timing,
                  double slowdown) {
  const int64_t turns = CountTurns(problem.recipe.fragments, timing.interval, timing.delay);
  const double hiding_ms =
      std::min(static_cast<double>(timing.delay) * pace.step_ms, problem.job.most_overlap_ms);
  const double steps_per_turn = static_cast<double>(timing.interval) / static_cast<double>(turns);
  const auto waiting_ms = [&](int64_t fragments) {
    const double share =
        static_cast<double>(fragments) / static_cast<double>(problem.recipe.fragments);
    const double turn_ms = slowdown * pace.link.Ms(share * problem.recipe.exchange_mb);
    // A worker may lead by the time that the exchange leaves, which evens out more of the jitter.
    const double slack_steps = std::max(0.0, hiding_ms - turn_ms) / pace.step_ms;
    const double jitter_ms = steps_per_turn * problem.job.jitter_ms / (1 + slack_steps);
    return std::max(0.0, turn_ms - hiding_ms) + jitter_ms;
  };
  const int64_t fewest = problem.recipe.fragments / turns;
  const int64_t larger_turns = problem.recipe.fragments % turns;
  const double waits_ms = static_cast<double>(turns - larger_turns) * waiting_ms(fewest) +
                          static_cast<double>(larger_turns) * waiting_ms(fewest + 1);
  const double sweeps = timing.delay < timing.interval ? 1 + kLateCorrectionCost : 1;
  return static_cast<double>(timing.interval) * pace.step_ms + waits_ms +
         sweeps * problem.recipe.compression_ms +
         static_cast<double>(turns) * problem.recipe.turn_ms;
}

// Returns what the start and the final average add to each step of the run.
double EdgesMsPerStep(const IntervalProblem& problem, const Pace& pace) {
  if (problem.job.run_steps == 0) return 0;
  const double exchange_ms = pace.link.Ms(problem.recipe.exchange_mb);
  return kExchangesAtEdges * exchange_ms / static_cast<double>(problem.job.run_steps);
}

double Speedup(const IntervalProblem& problem, const Pace& pace, const Timing& timing,
               double slowdown) {
  const auto steps = static_cast<double>(timing.interval);
  const double alone_ms = steps * problem.job.FastestStepMs();
  const double edges_ms = steps * EdgesMsPerStep(problem, pace);
  return StepSpeedup(pace.workers, timing.interval, timing.delay, problem.job.run_steps) *
         alone_ms / (IntervalMs(problem, pace, timing, slowdown) + edges_ms);
}

// Of equally good ones it takes the shortest interval, and then the shortest delay.
Timing TimingByBestSpeedup(const IntervalProblem& problem, const Pace& pace) {
  Timing best;
  double best_speedup = -1;
  for (int64_t interval = problem.shortest(); interval <= problem.longest(); ++interval) {
    for (int64_t turns = std::min(problem.recipe.fragments, interval); turns >= 1; --turns) {
      const Timing timing{interval, problem.recipe.delay > 0
                                        ? std::min(problem.recipe.delay, interval)
                                        : interval / turns};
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
  for (size_t worker = 0; worker < problem.job.step_ms.size(); ++worker) {
    const double step_ms = problem.job.step_ms[worker];
    const int trained = trained_steps[worker];
    pace.step_ms = std::max(pace.step_ms, step_ms * trained / kIdlePeriod);
    // A worker that idles is ahead or behind by up to half of one of its steps.
    if (trained < kIdlePeriod) lag_ms = std::max(lag_ms, step_ms / 2);
    pace.workers += static_cast<double>(trained) / kIdlePeriod;
  }
  pace.step_ms += problem.job.overhead_ms;
  pace.link = {problem.job.latency_ms + lag_ms, problem.job.ms_per_mb};
  return pace;
}

IntervalChoice ChooseTiming(const IntervalProblem& problem, const std::vector<int>& trained_steps) {
  const Pace pace = PaceOf(problem, trained_steps);
  const Timing timing = TimingByBestSpeedup(problem, pace);
  return PredictInterval(problem.job, problem.recipe, timing.interval, timing.delay, trained_steps);
}

}  // namespace

IntervalChoice ChooseInterval(const JobMeasurement& job, const LocalSteps& recipe) {
  const IntervalProblem problem{job, recipe};
  const double target_ms = TargetStepMs(problem);
  const std::vector<int> all_steps(problem.job.step_ms.size(), kIdlePeriod);
  std::vector<int> trained_steps;
  trained_steps.reserve(all_steps.size());
  for (const double step_ms : problem.job.step_ms)
    trained_steps.push_back(TrainedStepsOf(step_ms, target_ms));
  IntervalChoice choice = ChooseTiming(problem, trained_steps);
  if (trained_steps == all_steps) return choice;
  // Idling saves no time where the link or the compression sets the pace.
  const IntervalChoice without_idling = ChooseTiming(problem, all_steps);
  return without_idling.speedup >= choice.speedup ? without_idling : choice;
}

IntervalChoice PredictInterval(const JobMeasurement& job, const LocalSteps& recipe,
                               int64_t interval, int64_t delay,
                               const std::vector<int>& trained_steps) {
  const IntervalProblem problem{job, recipe};
  IntervalChoice choice{interval, delay, trained_steps};
  const Timing timing{interval, delay};
  const Pace pace = PaceOf(problem, trained_steps);
  const double interval_ms = IntervalMs(problem, pace, timing, 1);
  const double trained = pace.workers * static_cast<double>(interval);
  choice.step_ms = interval_ms / static_cast<double>(interval);
  choice.goodput = trained / interval_ms / job.StepsApartPerMs();
  choice.speedup = Speedup(problem, pace, timing, 1);
  return choice;
}

}  // namespace starling
