#include "cluster/interval_choice.h"

#include <algorithm>
#include <cmath>

#include "cluster/closed_forms.h"
#include "cluster/exchange_costs.h"
#include "cluster/recursion.h"

namespace starling {
namespace {

constexpr double kLinkHeadroom = 1.15;  // for a link whose rate varies
constexpr double kMostCompressionShare = 0.04;
constexpr double kMostLatencyShare = 0.1;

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

// Gives `choice`, which hides the exchange of the whole model, the most turns that it can hide too.
// `least` is the shortest interval that all else allows.
void AddTurns(const IntervalProblem& problem, const ExchangeCost& link, double step_ms,
              int64_t least, IntervalChoice* choice) {
  const int64_t most = std::min(problem.longest, choice->interval + choice->interval / 4);
  for (int64_t turns = problem.fragments; turns > 1; turns /= 2) {
    if (turns > choice->interval) continue;
    const double turn_ms = link.Ms(problem.exchange_mb / static_cast<double>(turns));
    const double steps = std::clamp(std::ceil(kLinkHeadroom * turn_ms / step_ms), 1.0,
                                    static_cast<double>(problem.longest));
    const auto delay = static_cast<int64_t>(steps);
    const int64_t interval = std::max(least, turns * delay);
    // At the longest interval the workers may have to wait, and turns add only their latency.
    const double latencies_ms = static_cast<double>(turns) * link.Ms(0);
    const bool is_latency_small =
        latencies_ms <= kMostLatencyShare * static_cast<double>(most) * step_ms;
    if (interval <= most || (most == problem.longest && is_latency_small)) {
      choice->interval = std::min(interval, most);
      choice->delay = std::min(delay, choice->interval / turns);
      return;
    }
  }
}

}  // namespace

IntervalChoice ChooseInterval(const IntervalProblem& problem) {
  IntervalChoice choice;
  const double target_ms = TargetStepMs(problem);
  double mean_step_ms = 0;
  double lag_ms = 0;
  double trained_per_step = 0;
  double apart_per_ms = 0;
  for (const double step_ms : problem.step_ms) {
    const int trained = TrainedStepsOf(step_ms, target_ms);
    choice.trained_steps.push_back(trained);
    mean_step_ms = std::max(mean_step_ms, step_ms * trained / kIdlePeriod);
    // A worker that idles is ahead or behind by up to half of one of its steps.
    if (trained < kIdlePeriod) lag_ms = std::max(lag_ms, step_ms / 2);
    trained_per_step += static_cast<double>(trained) / kIdlePeriod;
    apart_per_ms += 1 / step_ms;
  }

  const ExchangeCost link{problem.latency_ms + lag_ms, problem.ms_per_mb};
  const auto steps_for = [&](double ms) {
    const double steps = std::ceil(ms / mean_step_ms);
    return static_cast<int64_t>(std::clamp(steps, 1.0, static_cast<double>(problem.longest)));
  };
  const int64_t hiding = steps_for(kLinkHeadroom * link.Ms(problem.exchange_mb));
  const int64_t amortizing = steps_for(problem.compression_ms / kMostCompressionShare);
  choice.interval = std::max({problem.shortest, hiding, amortizing});
  // An earlier delay costs another pass over the model, which pays only if it is much earlier.
  choice.delay = 2 * hiding < choice.interval ? hiding : choice.interval;
  if (problem.delay > 0) {
    choice.delay = std::min(problem.delay, choice.interval);
  } else {
    AddTurns(problem, link, mean_step_ms, std::max(problem.shortest, amortizing), &choice);
  }

  const int64_t turns = std::min(problem.fragments, choice.interval / choice.delay);
  StepWork overlap;
  overlap.forward_ms = static_cast<double>(choice.delay) * mean_step_ms;
  overlap.mb = {problem.exchange_mb / static_cast<double>(turns)};
  const double turns_ms = static_cast<double>(turns) * OverlappedStepMs(overlap, link);
  const double rest_ms = static_cast<double>(choice.interval - turns * choice.delay) * mean_step_ms;
  const double interval_ms = turns_ms + rest_ms + problem.compression_ms;
  const double fastest_ms = *std::min_element(problem.step_ms.begin(), problem.step_ms.end());
  const auto workers = static_cast<double>(problem.step_ms.size());
  const double trained = trained_per_step * static_cast<double>(choice.interval);
  choice.goodput = trained / interval_ms / apart_per_ms;
  choice.goodput_of_fastest = 1 / fastest_ms / apart_per_ms;
  choice.goodput_of_all_reduce = workers / DdpStepMs(problem) / apart_per_ms;
  return choice;
}

}  // namespace starling
