#include "experiments/training/run/run_files.h"

#include <cmath>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/cpu_level.h"
#include "core/files/file_io.h"
#include "core/files/names.h"
#include "core/plugin_table.h"
#include "core/registry.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/kept_python.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/origin/manifest.h"
#include "experiments/record/summary.h"
#include "experiments/training/checkpoint/checkpoint.h"
#include "experiments/training/history/elastic_trainer.h"
#include "glog/logging.h"
#include "models/versions.h"

namespace starling {
namespace {

constexpr char kSourcePatch[] = "source.patch";

// Workers that are away at the checkpoint load no file, so the monitor keeps what they have sent.
absl::Status CarryOverAbsent(const Plan& plan, const ResumePoint& point, Monitor* monitor) {
  const CheckpointManifest& manifest = point.manifest;
  const CheckpointDirectory directory(point.source);
  const int workers = plan.config.workers();
  for (int worker = 0; worker < workers; ++worker) {
    if (manifest.checksums.count(WorkerFile(worker)) == 0) {
      monitor->CarryOver(worker, std::nullopt);
    } else if (!EraOf(plan.eras, manifest.step).membership.alive[worker] &&
               ChangesAppliedIn(manifest, plan.config.faults()) == 0) {
      std::error_code error;
      if (!std::filesystem::exists(directory.Path(manifest.step, WorkerFile(worker)), error)) {
        // It lies on that worker's disk.
        ASSIGN_OR_RETURN(const auto record, directory.OpenFile(manifest, kRecordFile));
        monitor->CarryOver(worker, TotalsInRecord(record->metadata(), worker, workers));
        continue;
      }
      ASSIGN_OR_RETURN(const auto file, directory.OpenFile(manifest, WorkerFile(worker)));
      TensorLoader loader(/*layout=*/nullptr, &file->tensors());
      PrefixVisitor totals("totals/", &loader);
      Recorder saved(worker, workers, &WallClock());
      RETURN_IF_ERROR(saved.VisitTotals(&totals));
      monitor->CarryOver(worker,
                         WorkerTotals{saved.bytes_by_destination(), saved.communication_seconds()});
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status WriteManifest(const Plan& plan, const RunDirectory& directory,
                           const std::optional<ResumePoint>& resume, const RunOrigin& origin,
                           bool ended) {
  ManifestInputs inputs;
  ASSIGN_OR_RETURN(const std::optional<int> first_format,
                   FirstFormatOfRun(resume && !ended ? resume->source : directory.path()));
  inputs.first_format = first_format.value_or(kFormatVersion);
  inputs.commit = BuildCommit();
  inputs.dirty = BuildIsDirty();
  inputs.command_line = origin.command_line;
  inputs.start = origin.start;
  if (ended) inputs.end = absl::Now();
  inputs.libraries = ModelLibraryVersions();
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      inputs.plugins[kind].push_back(info->facts.name);
    }
  }
  inputs.run = {
      {"cpu", CpuLevel()}, {"mkl_cbwr", MklBranch()}, {"cores", absl::StrCat(origin.cores)}};
  inputs.fingerprints = plan.fingerprints;
  if (resume) inputs.changes = resume->manifest.changes;
  return directory.Write("manifest.json", ManifestJson(inputs));
}

absl::Status WriteConfig(const Plan& plan, const RunDirectory& directory) {
  return directory.Write("config.textproto", WithFormat(PrintText(plan.config)));
}

absl::Status BeginRecord(const Plan& plan, const RunDirectory& directory,
                         const std::optional<ResumePoint>& resume, const RunOrigin& origin) {
  RETURN_IF_ERROR(directory.SetStatus(RunStatus::kRunning));
  // The results of an earlier part of the run are no longer valid.
  std::error_code error;
  for (const char* name : {kSummaryFile, kSourcePatch}) {
    std::filesystem::remove(directory.File(name), error);
  }
  const std::string patch = BuildPatch();
  if (!patch.empty()) RETURN_IF_ERROR(directory.Write(kSourcePatch, patch));
  RETURN_IF_ERROR(WriteConfig(plan, directory));
  RETURN_IF_ERROR(KeepPython(plan.config, directory));
  const auto earlier = ReadFile(directory.File("command.txt"));
  RETURN_IF_ERROR(directory.Write(
      "command.txt",
      absl::StrCat(earlier.ok() ? *earlier : "", ShellLine(origin.command_line), "\n")));
  return WriteManifest(plan, directory, resume, origin, /*ended=*/false);
}

absl::StatusOr<std::vector<std::unique_ptr<MetricSink>>> MakeSinks(
    const Plan& plan, const std::string& directory, std::map<std::string, std::string> positions) {
  std::vector<std::unique_ptr<MetricSink>> sinks;
  for (const PluginRef& ref : plan.config.metric_sink()) {
    ASSIGN_OR_RETURN(sinks.emplace_back(), Registry<MetricSink>::Global().Create(
                                               ref, {directory, positions[ref.name()]}));
  }
  return sinks;
}

void PublishHangReport(const std::string& page, const RunDirectory* directory, Progress* progress) {
  const absl::Status written =
      directory == nullptr ? absl::OkStatus() : directory->Write("hang_report.txt", page);
  progress->Finish();
  std::fprintf(stderr, "%s", page.c_str());
  if (!written.ok()) LOG(WARNING) << written.message();
}

absl::Status RestoreRecord(const Plan& plan, const ResumePoint& point, Monitor* monitor) {
  const CheckpointDirectory directory(point.source);
  ASSIGN_OR_RETURN(const auto file, directory.OpenFile(point.manifest, kRecordFile));
  TensorLoader loader(/*layout=*/nullptr, &file->tensors());
  RETURN_IF_ERROR(
      WithContext(monitor->VisitState(&loader), directory.Path(point.manifest.step, kRecordFile)));
  RETURN_IF_ERROR(loader.CheckAllUsed());
  return CarryOverAbsent(plan, point, monitor);
}

std::string WayOn(const std::string& directory) {
  const std::vector<int64_t> steps = CheckpointDirectory(directory).Steps();
  if (steps.empty()) return "";
  return absl::StrCat("; --resume continues from the checkpoint after step ", steps[0]);
}

absl::Status WithWayOn(const absl::Status& reason, const std::string& directory) {
  return {reason.code(), absl::StrCat(reason.message(), WayOn(directory))};
}

RunResult FailedResult(const absl::Status& reason, RunResult result) {
  RunResult failed;
  failed.status = RunStatus::kFailed;
  failed.message = std::string(reason.message());
  failed.train_loss = NAN;  // no loss over nothing
  failed.time = std::move(result.time);
  failed.overhead = result.overhead;
  failed.steps = result.steps;
  failed.lost_workers = std::move(result.lost_workers);
  failed.validations = std::move(result.validations);
  return failed;
}

void WriteFailure(const Plan& plan, const absl::Status& reason, const std::string& directory) {
  const absl::Status written = RunDirectory::End(
      directory, RunStatus::kFailed, SummaryJson(plan, FailedResult(reason)), Until::kVisible);
  if (!written.ok()) LOG(WARNING) << written.message();
}

}  // namespace starling
