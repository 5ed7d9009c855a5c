#include "cluster/pipeline/step_time.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numeric>
#include <vector>

#include "cluster/compute_times.h"

namespace starling {
namespace {

constexpr int64_t kPassBudget = 300'000;  // half passes of all workers; about half a second
constexpr int64_t kShortestInterval = 8;  // that stands for a longer one
constexpr int64_t kPeriods = 6, kOverlappedPeriods = 48, kNoisySteps = 400;

int64_t TurnsOfRun(const PipelineRun& run) {
  return std::max<int64_t>(1, static_cast<int64_t>(run.stages[0].turns.size()));
}

// Plays the first periods of `run`, in about `affordable` steps at most.
double FromFirstPeriods(PipelineRun run, const Replicas& replicas, const ClusterSpec& cluster,
                        int64_t affordable) {
  const ExchangePlan& plan = run.exchange;
  const int64_t interval = std::llround(plan.exchange_every), flush = run.work.steps;
  const auto rounds = std::max<int64_t>(1, static_cast<int64_t>(run.rounds.size()));
  const int64_t all_turns = interval * TurnsOfRun(run);
  int64_t period = std::lcm(all_turns * rounds, flush);
  if (2 * period > affordable) period = std::lcm(all_turns, flush);
  if (2 * period > affordable) period = std::max(all_turns, flush);
  const int workers = static_cast<int>(replicas.size() * run.stages.size());
  const bool irregular = ComputeTimes(cluster, workers, run.seed).random() ||
                         plan.exchange_every != static_cast<double>(interval);
  // Exchanges that overlap with later steps settle slowly, or alternate between long and short
  // waits.
  const int64_t settled = plan.needed_steps_later > 0 ? kOverlappedPeriods : kPeriods;
  const int64_t wanted = std::max(settled * period, irregular ? kNoisySteps : 0);
  // Nobody waits for the first exchanges that overlap with later steps.
  const int64_t warmup = 2 * ((plan.needed_steps_later + period - 1) / period);
  const int64_t periods = std::max<int64_t>(2, std::min(wanted, affordable) / period) + warmup;
  const int64_t steps = run.steps;
  // The part that is played ends as the run does.
  const int64_t played = periods * period + steps % period;
  if (steps > 0 && steps <= played) {
    return PlayRun(run, replicas, cluster).back() / static_cast<double>(steps);
  }
  run.steps = played;
  const std::vector<double> first = PlayRun(run, replicas, cluster);
  // The last step sends nothing ahead, so it is no step like others.
  const int64_t end = periods * period - (warmup > 0 ? period : 0);
  const int64_t counted = (periods - warmup) / 2 * period;
  const double steady = (first[end] - first[end - counted]) / static_cast<double>(counted);
  if (steps == 0) return steady;
  return (first.back() + steady * static_cast<double>(steps - played)) / static_cast<double>(steps);
}

}  // namespace

double MeanStepMs(const PipelineRun& run, const Replicas& replicas, const ClusterSpec& cluster) {
  const auto passes =
      static_cast<int64_t>(2 * replicas.size() * run.stages.size()) * run.work.parts;
  const int64_t affordable = kPassBudget / passes;
  const int64_t longest = std::max(affordable / 2, kShortestInterval);
  PipelineRun shorter = run;
  // With so many micro-batches between two flushes, the bubble is too small to be seen.
  shorter.work.steps = static_cast<int>(std::min<int64_t>(run.work.steps, longest));
  const double interval = run.exchange.exchange_every;
  const auto played = static_cast<double>(std::max(longest / TurnsOfRun(run), kShortestInterval));
  if (interval <= played) return FromFirstPeriods(shorter, replicas, cluster, affordable);

  shorter.steps = 0;
  shorter.exchange = ExchangePlan();
  const double alone = FromFirstPeriods(shorter, replicas, cluster, affordable);
  shorter.exchange = run.exchange;
  shorter.exchange.exchange_every = played;
  // An exchange has less time to overlap with steps, and so some of its cost is hidden in the run.
  const double lag = run.exchange.needed_steps_later;
  const double shorter_lag = lag < interval ? std::min(lag, played - 1) : played;
  shorter.exchange.needed_steps_later = static_cast<int>(shorter_lag);
  const double mixing_ms =
      (FromFirstPeriods(shorter, replicas, cluster, affordable) - alone) * played -
      (std::min(lag, interval) - shorter_lag) * alone;
  const auto steps = static_cast<double>(run.steps);
  const double mixings_per_step = steps > 0 ? std::floor(steps / interval) / steps : 1 / interval;
  return alone + std::max(mixing_ms, 0.0) * mixings_per_step;
}

}  // namespace starling
