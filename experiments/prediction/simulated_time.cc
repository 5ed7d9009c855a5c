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

void NoteCluster(const ClusterSpec& cluster, const Experiment& config, double compute_ms,
                 const std::string& source, TimedRun* run) {
  run->cluster = cluster.name();
  const bool one_rate =
      cluster.site_link().empty() &&
      std::none_of(cluster.site().begin(), cluster.site().end(),
                   [](const Site& site) { return site.has_gbps(); }) &&
      !(cluster.has_communicator_gbps() && cluster.communicator_gbps() < cluster.nic_gbps());
  if (one_rate && config.workers() > config.workers_per_node()) {
    run->link = cluster.nic_gbps() < 1 ? absl::StrFormat("%g Mbit/s", cluster.nic_gbps() * 1e3)
                                       : absl::StrFormat("%g Gbit/s", cluster.nic_gbps());
  }
  run->basis = absl::StrFormat(
      "%s, for %s and %g ms of compute per step", source,
      run->link.empty() ? "cluster " + run->cluster
                        : absl::StrCat("links of ", run->link, " (cluster ", run->cluster, ")"),
      compute_ms);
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
  NoteCluster(setting.cluster, config, setting.model.fixed_ms(), "the performance model", run);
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
    NoteCluster(facts->cluster, plan.config, ComputeMs(facts->model, plan.config.workers()),
                "backend " + plan.config.backend().name(), &run);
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
  chart.logarithmic_from = 3;  // The first steps would leave little height for the rest.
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
      "When %s finishes, after %s of simulated time, its training loss is %.3g%s. The slowest arm, "
      "%s, needs %s, which is %.1f times as long, and ends with a loss of %.3g.",
      fast.loss.label, RoughSeconds(fast.seconds), fast.loss.mean.back(),
      by_then ? absl::StrFormat(", and that of %s is %.3g", slow.loss.label, *by_then) : "",
      slow.loss.label, RoughSeconds(slow.seconds), slow.seconds / fast.seconds,
      slow.loss.mean.back());
}

}  // namespace starling
