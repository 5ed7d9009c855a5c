// `starling compare` trains some steps of each arm of an experiment. It prints the time that they
// took beside the time that the runtime model predicts.
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/cluster.h"
#include "cluster/runtime_model.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/python/part_names.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/group_participant.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/options.h"
#include "experiments/prediction/calibration/calibration.h"
#include "experiments/prediction/step_prediction.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/run/run.h"

namespace starling {
namespace {

struct CompareOptions {
  ConfigOptions config;
  WorkerOptions workers;
  CpuOption cpu;
  std::string cluster, run_dir;
  int steps = 50;
  bool json = false;

  void AddTo(Flags* flags) {
    config.AddTo(flags);
    flags->Add(
        "cluster", &cluster,
        "a cluster: its name (`starling list cluster`) or a file; default: this one, measured");
    flags->Add("steps", &steps, "training steps of each arm");
    flags->Add("run_dir", &run_dir,
               "the directory of the runs; default: runs/<name>/<date>-<hash>");
    flags->Add("json", &json, "print JSON");
    workers.AddTo(flags);
    cpu.AddTo(flags);
  }
};

// This share of the steps is not measured, because the first steps make connections and fill
// caches.
constexpr double kWarmUpShare = 0.1;

struct Compared {
  std::string arm, topology, algorithm;
  StepPrediction predicted;
  double measured_ms = 0, measured_p99_ms = 0;

  double error() const { return predicted.mean_ms / measured_ms - 1; }
  // In percent, with one decimal. Adding 0 turns -0 into 0.
  double rounded_error() const { return std::round(1000 * error()) / 10 + 0.0; }
};

absl::StatusOr<StepPrediction> Predict(const Plan& plan, const ClusterSpec& cluster,
                                       std::vector<std::string>* notes) {
  PredictionSetting setting;
  setting.cluster = cluster;
  ASSIGN_OR_RETURN(setting.model, ModelOf(cluster, plan.config.model().name()));
  SetBuckets(BucketsOf(plan), &setting.model, notes);
  return PredictStep(plan, std::move(setting));
}

// Returns the cluster that --cluster names, or else the one at hand, which is then measured. If a
// named cluster has no profile of the plan's model, that is measured, too.
absl::StatusOr<ClusterSpec> ClusterFor(const Plan& plan, const CompareOptions& options,
                                       const std::vector<std::string>& command_line) {
  CalibrationParts parts;
  ClusterSpec cluster;
  if (!options.cluster.empty()) {
    ASSIGN_OR_RETURN(cluster, LoadCluster(options.cluster));
    if (ModelOf(cluster, plan.config.model().name()).ok()) return cluster;
    parts.network = false;
  }
  ASSIGN_OR_RETURN(ClusterSpec measured,
                   Calibrate(plan, parts, options.workers.Cores(), command_line));
  if (parts.network) {
    RETURN_IF_ERROR(CompleteCluster(&measured));
    return measured;
  }
  *cluster.mutable_model() = measured.model();
  *cluster.mutable_jitter() = measured.jitter();
  *cluster.mutable_slow_worker() = measured.slow_worker();
  return cluster;
}

double MeanAfterWarmUp(const std::vector<float>& step_ms) {
  const auto begin =
      step_ms.begin() +
      static_cast<int64_t>(std::ceil(kWarmUpShare * static_cast<double>(step_ms.size())));
  return std::accumulate(begin, step_ms.end(), 0.0) / static_cast<double>(step_ms.end() - begin);
}

void PrintText(const std::vector<Compared>& rows) {
  std::printf("%-14s %-20s %-13s %8s %8s %7s\n", "arm", "topology", "algorithm", "predict",
              "measured", "error");
  std::printf("%-14s %-20s %-13s %8s %8s %7s\n", "", "", "", "ms", "ms", "%");
  for (const Compared& row : rows) {
    std::printf("%-14s %-20s %-13s %8.4g %8.4g %+7.1f\n", row.arm.c_str(), row.topology.c_str(),
                row.algorithm.c_str(), row.predicted.mean_ms, row.measured_ms, row.rounded_error());
  }
}

void PrintJson(const std::vector<Compared>& rows) {
  Json list = Json::array();
  for (const Compared& row : rows) {
    list.push_back({{"arm", row.arm},
                    {"topology", row.topology},
                    {"algorithm", row.algorithm},
                    {"predicted_ms", row.predicted.mean_ms},
                    {"predicted_low_ms", row.predicted.low_ms},
                    {"predicted_high_ms", row.predicted.high_ms},
                    {"predicted_p99_ms", row.predicted.p99_ms},
                    {"regime", RegimeName(row.predicted.regime)},
                    {"measured_ms", row.measured_ms},
                    {"measured_p99_ms", row.measured_p99_ms},
                    {"error", row.error()}});
  }
  std::printf("%s\n", JsonText(list, 2).c_str());
}

// Predicts the step time of a job, trains the job in a directory below `root`, and measures the
// steps. Only the lead gets the whole result.
absl::StatusOr<Compared> CompareJob(const Job& job, const std::string& root,
                                    const CompareOptions& options, const Call& call) {
  const Plan& plan = *job.plan;
  ASSIGN_OR_RETURN(const ClusterSpec cluster, ClusterFor(plan, options, call.command_line));
  Compared row;
  row.arm = job.name.empty() ? job.config.name() : job.name;
  row.topology = plan.topology == nullptr ? "none" : ShownName(plan.config.topology());
  row.algorithm = ShownName(plan.config.algorithm());
  const std::string path = job.name.empty() ? root : absl::StrCat(root, "/", job.name);
  // The prediction is made before the run, so that the measured times cannot influence it.
  const auto open = [&]() -> absl::StatusOr<Output> {
    if (!IsLead()) return Output();
    std::vector<std::string> notes = WhatPredictionsLeaveOut(plan.config);
    ASSIGN_OR_RETURN(row.predicted, Predict(plan, cluster, &notes));
    for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
    ASSIGN_OR_RETURN(auto directory, RunDirectory::Create(path));
    RETURN_IF_ERROR(directory->Write("prediction.json",
                                     StepPredictionJson(cluster.name(), row.predicted, notes)));
    return Output{std::move(directory), std::nullopt};
  };
  Progress progress(stderr, isatty(STDERR_FILENO) != 0);
  RunOptions how;
  how.cores = options.workers.Cores();
  how.command_line = call.command_line;
  how.progress = &progress;
  GroupOptions group;
  group.open = [&](RunDisks*) { return open(); };
  group.failed = [](const absl::Status& reason) { Complain(reason); };
  ASSIGN_OR_RETURN(const RunResult result, GroupParticipant(&plan, group, how).Run());
  if (!IsLead()) return row;
  if (result.time.step_ms.size() < 2) {
    return absl::InternalError(absl::StrCat(path, ": it has trained no steps to measure"));
  }
  row.measured_ms = MeanAfterWarmUp(result.time.step_ms);
  row.measured_p99_ms = result.time.step_ms_p99;
  return row;
}

absl::StatusOr<int> Compare(const CompareOptions& options, const Call& call) {
  RETURN_IF_ERROR(options.cpu.Fix(call.argv));
  if (options.steps < 10) {
    return absl::InvalidArgumentError(
        absl::StrCat("--steps=", options.steps, ": fewer than 10 steps measure nothing"));
  }
  // The runs leave out evaluations and consensus distances, which a measurement of steps does not
  // need.
  ConfigOptions config = options.config;
  config.set.insert(config.set.end(), {"train.eval_every_steps=0", "train.consensus_every_steps=0",
                                       absl::StrCat("train.max_steps=", options.steps)});
  if (options.workers.StartsProcesses()) {
    ASSIGN_OR_RETURN(const ProcessStart start, options.workers.StartOf(call.command_line));
    config.set.push_back(start.world_setting);
    RETURN_IF_ERROR(PlanJobs(config, call.built_in).status());
    return RunProcesses(start.command);
  }
  ASSIGN_OR_RETURN(const Jobs jobs, PlanJobs(config, call.built_in));
  RETURN_IF_ERROR(CheckData(jobs));
  const std::string root =
      options.run_dir.empty()
          ? RunDirectory::DefaultPath(UserPath("runs"), jobs.list[0].config.name(),
                                      PrintText(jobs.config))
          : UserPath(options.run_dir);
  std::vector<Compared> rows;
  for (const Job& job : jobs.list) {
    ASSIGN_OR_RETURN(Compared row, CompareJob(job, root, options, call));
    rows.push_back(std::move(row));
  }
  if (!IsLead()) return 0;
  if (options.json) {
    PrintJson(rows);
  } else {
    PrintText(rows);
    std::printf("runs: %s\n", root.c_str());
  }
  return 0;
}

const bool registered = RegisterVerb(
    {"compare", "compare [RUN_DIR] --config=FILE [--cluster=NAME_OR_FILE] [flags]",
     "compare predicted with measured step times, per arm", "the config is --config=FILE"},
    Compare);

}  // namespace
}  // namespace starling
