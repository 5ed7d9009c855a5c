// `starling calibrate` writes a ClusterSpec. It measures the figures on this machine, or takes them
// from files that nccl-tests has written.
#include <algorithm>
#include <cstdio>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "cluster/cluster.h"
#include "cluster/nccl_tests.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/options.h"
#include "experiments/prediction/calibration/calibration.h"
#include "experiments/record/record_files.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

struct CalibrateOptions {
  ConfigOptions config;
  WorkerOptions workers;
  CpuOption cpu;
  std::string out, import_nccl_tests;

  void AddTo(Flags* flags) {
    flags->Add("out", &out, "the file to write, a text proto");
    config.AddTo(flags);
    flags->Add("import_nccl_tests", &import_nccl_tests,
               "take the network's parameters from nccl-tests output files: A,B,...");
    workers.AddTo(flags);
    cpu.AddTo(flags);
  }
};

// Returns a config for measuring only the network, in which the model does not matter.
BuiltInConfig NetworkAlone(int workers) {
  return {"calibrate.textproto",
          absl::StrCat("name: \"cluster\" workers: ", workers,
                       " algorithm { name: \"allreduce\" } model { name: \"paced\" }"
                       " dataset { name: \"no_data\" }"
                       " train { local_batch_size: 1 max_steps: 1 }")};
}

absl::StatusOr<int> Write(const ClusterSpec& cluster, const std::string& out) {
  ClusterSpec completed = cluster;
  RETURN_IF_ERROR(CompleteCluster(&completed));  // Other verbs must be able to read the file.
  RETURN_IF_ERROR(WriteFileAtomically(UserPath(out), PrintText(cluster)));
  std::printf("cluster: %s\n", out.c_str());
  return 0;
}

absl::StatusOr<int> Import(const CalibrateOptions& options) {
  if (!options.config.config.empty()) {
    return absl::InvalidArgumentError(
        "--config names a model to measure here; --import_nccl_tests measures nothing");
  }
  std::vector<std::string> files;
  for (const absl::string_view file : absl::StrSplit(options.import_nccl_tests, ',')) {
    files.push_back(UserPath(file));
  }
  ASSIGN_OR_RETURN(const ClusterSpec cluster, ImportNcclTests(files));
  return Write(cluster, options.out);
}

absl::StatusOr<int> MeasureOrImport(const CalibrateOptions& options, const Call& call) {
  RETURN_IF_ERROR(options.cpu.Fix(call.argv));
  if (options.out.empty()) {
    return absl::InvalidArgumentError(
        "--out=FILE is missing: where calibrate writes the cluster, a text proto");
  }
  std::vector<std::string> inputs = absl::StrSplit(options.import_nccl_tests, ',');
  inputs.push_back(options.config.config);
  RETURN_IF_ERROR(CheckMayReplace("--out", options.out, inputs));
  if (!options.import_nccl_tests.empty()) return Import(options);
  const bool with_model = !options.config.config.empty() || !call.built_in.text.empty();
  const int launched = Launch().ok() ? Launch()->size : 1;
  const BuiltInConfig built_in = with_model ? call.built_in : NetworkAlone(std::max(launched, 2));
  if (options.workers.StartsProcesses()) {
    ASSIGN_OR_RETURN(const ProcessStart start, options.workers.StartOf(call.command_line));
    ConfigOptions config = options.config;
    config.set.push_back(start.world_setting);
    RETURN_IF_ERROR(PlanJobs(config, built_in).status());
    return RunProcesses(start.command);
  }
  ASSIGN_OR_RETURN(const Jobs jobs, PlanJobs(options.config, built_in));
  if (with_model) RETURN_IF_ERROR(CheckData(jobs));
  CalibrationParts parts;
  parts.model = with_model;
  ASSIGN_OR_RETURN(
      const ClusterSpec cluster,
      Calibrate(*jobs.list[0].plan, parts, options.workers.Cores(), call.command_line));
  return IsLead() ? Write(cluster, options.out) : 0;
}

const bool registered = RegisterVerb(
    {"calibrate", "calibrate --out=FILE [--config=FILE] [flags]",
     "measure this cluster's network and the model's compute time", "the config is --config=FILE"},
    MeasureOrImport);

}  // namespace
}  // namespace starling
