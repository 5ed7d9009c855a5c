#include "experiments/prediction/simulated_time.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "core/status.h"
#include "experiments/prediction/predict.h"
#include "experiments/prediction/step_prediction.h"

namespace starling {
namespace {

// Returns the losses by step as at most about 32 means, since single batches are noisy. A short
// rest joins the last mean.
std::map<int64_t, double> CoarseLosses(const std::map<int64_t, double>& losses) {
  constexpr int64_t kPoints = 32;
  std::map<int64_t, double> means;
  if (losses.empty()) return means;
  const int64_t last = losses.rbegin()->first, width = std::max<int64_t>(last / kPoints, 1);
  int64_t begin = 0, previous = 0;
  double sum = 0;
  for (const auto& [step, loss] : losses) {
    sum += loss * static_cast<double>(step - std::exchange(previous, step));
    if (step < last && (step - begin < width || last - step < width)) continue;
    means[step] = std::exchange(sum, 0) / static_cast<double>(step - begin);
    begin = step;
  }
  return means;
}

absl::StatusOr<double> PredictedStepSeconds(const Plan& plan, TimedRun* run) {
  const Experiment& config = plan.config;
  if (config.train().has_sync_seconds()) {
    return absl::FailedPreconditionError(
        "with train.sync_seconds its steps follow this machine's clock; backend sim simulates "
        "that");
  }
  PredictionSetting setting;
  ASSIGN_OR_RETURN(setting.cluster, LoadCluster(config.simulated_time().cluster()));
  RETURN_IF_ERROR(CheckPlaces(setting.cluster, config.workers(), config.workers_per_node()));
  setting.model.set_fixed_ms(config.simulated_time().compute_ms());
  SetBuckets(BucketsOf(plan), &setting.model, &run->notes);
  run->cluster = setting.cluster.name();
  run->basis =
      absl::StrFormat("the performance model, for cluster %s and %g ms of compute per step",
                      run->cluster, setting.model.fixed_ms());
  run->notes = WhatPredictionsLeaveOut(config);
  if (plan.facts.exchange.at_least) {
    run->notes.emplace_back(
        "the prediction counts one mixing per step, and the method may need more");
  }
  ASSIGN_OR_RETURN(const StepPrediction step, PredictStep(plan, std::move(setting)));
  return step.mean_ms / 1e3;
}

// Returns the loss on the line between its points, or nothing before the first one.
std::optional<double> LossAtSeconds(const ChartSeries& loss, double seconds) {
  const size_t next = std::upper_bound(loss.x.begin(), loss.x.end(), seconds) - loss.x.begin();
  if (next == 0) return std::nullopt;
  if (next == loss.x.size()) return loss.mean.back();
  const double share = (seconds - loss.x[next - 1]) / (loss.x[next] - loss.x[next - 1]);
  return loss.mean[next - 1] + share * (loss.mean[next] - loss.mean[next - 1]);
}

std::string RoughSeconds(double seconds) {
  return seconds < 100 ? absl::StrFormat("%.3g s", seconds) : absl::StrFormat("%.0f s", seconds);
}

}  // namespace

absl::StatusOr<TimedRun> TimeRun(const std::string& name, const Plan& plan,
                                 const RunRecord& record) {
  TimedRun run;
  run.loss.label = name;
  const std::optional<double> steps = ValueOf(record, "steps");
  if (!steps) return absl::FailedPreconditionError("it has not ended");
  const std::optional<double> simulated = ValueOf(record, "sim_seconds");
  double step_seconds = 0;
  if (simulated) {
    ASSIGN_OR_RETURN(const auto facts, SimulationFactsOf(plan.config.backend()));
    if (!facts) return absl::FailedPreconditionError("it was trained on another backend");
    run.cluster = facts->cluster.name();
    run.basis = absl::StrFormat("backend %s, for cluster %s and %g ms of compute per step",
                                plan.config.backend().name(), run.cluster,
                                ComputeMs(facts->model, plan.config.workers()));
  } else {
    ASSIGN_OR_RETURN(step_seconds, PredictedStepSeconds(plan, &run));
  }
  run.seconds = simulated.value_or(*steps * step_seconds);
  const auto losses = record.metrics.find("train/loss");
  if (losses == record.metrics.end()) return run;
  for (const auto& [step, loss] : CoarseLosses(losses->second)) {
    run.loss.x.push_back(simulated ? record.progress.at(step).seconds
                                   : static_cast<double>(step) * step_seconds);
    run.loss.mean.push_back(loss);
  }
  return run;
}

LineChart LossOverSimulatedTime(const std::vector<TimedRun>& runs) {
  LineChart chart{"simulated seconds", "training loss", {}};
  for (const TimedRun& run : runs) {
    if (run.loss.x.empty()) continue;
    chart.series.push_back(run.loss);
    chart.series.back().legend = absl::StrCat(run.loss.label, ", ", RoughSeconds(run.seconds));
  }
  return chart;
}

std::string FastestAgainstSlowest(const std::vector<TimedRun>& runs) {
  std::vector<const TimedRun*> drawn;
  for (const TimedRun& run : runs) {
    if (!run.loss.x.empty() && std::isfinite(run.loss.mean.back())) drawn.push_back(&run);
  }
  if (drawn.size() < 2) return "";
  const auto [least, most] = std::minmax_element(
      drawn.begin(), drawn.end(),
      [](const TimedRun* a, const TimedRun* b) { return a->seconds < b->seconds; });
  const TimedRun &fast = **least, &slow = **most;
  if (slow.seconds <= 1.05 * fast.seconds) {
    return absl::StrCat("All arms finish within 5 % of ", RoughSeconds(fast.seconds),
                        ", so this cluster favours none of them.");
  }
  const std::optional<double> by_then = LossAtSeconds(slow.loss, fast.seconds);
  return absl::StrFormat(
      "When %s finishes, after %s at a training loss of %.3g, %s %s; it needs %s, %.1f times as "
      "long, to finish at %.3g.",
      fast.loss.label, RoughSeconds(fast.seconds), fast.loss.mean.back(), slow.loss.label,
      by_then ? absl::StrFormat("is at %.3g", *by_then)
              : absl::StrFormat("is %.2g %% through", 100 * fast.seconds / slow.seconds),
      RoughSeconds(slow.seconds), slow.seconds / fast.seconds, slow.loss.mean.back());
}

}  // namespace starling
