#include "experiments/training/run/run.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <filesystem>
#include <future>
#include <map>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/config/text.h"
#include "core/cpu_level.h"
#include "core/files/file_io.h"
#include "core/files/names.h"
#include "core/memory/exhaustion.h"
#include "core/plugin_table.h"
#include "core/registry.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/digest_trail.h"
#include "experiments/record/directory_store.h"
#include "experiments/record/era_log.h"
#include "experiments/record/kept_python.h"
#include "experiments/record/lap_log.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/origin/host.h"
#include "experiments/record/origin/manifest.h"
#include "experiments/record/summary.h"
#include "experiments/record/target.h"
#include "experiments/record/trace_file.h"
#include "experiments/training/checkpoint/checkpoint.h"
#include "experiments/training/run/run_disks.h"
#include "experiments/training/run/run_start.h"
#include "experiments/training/trainer.h"
#include "glog/logging.h"
#include "models/versions.h"

namespace starling {
namespace {

absl::Status WriteManifest(const Plan& plan, const RunDirectory& directory,
                           const std::optional<ResumePoint>& resume, const RunOptions& options,
                           absl::Time start, bool ended) {
  ManifestInputs inputs;
  ASSIGN_OR_RETURN(const std::optional<int> first_format,
                   FirstFormatOfRun(resume && !ended ? resume->source : directory.path()));
  inputs.first_format = first_format.value_or(kFormatVersion);
  inputs.commit = BuildCommit();
  inputs.dirty = BuildIsDirty();
  inputs.command_line = options.command_line;
  inputs.start = start;
  if (ended) inputs.end = absl::Now();
  inputs.libraries = ModelLibraryVersions();
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      inputs.plugins[kind].push_back(info->facts.name);
    }
  }
  inputs.run = {
      {"cpu", CpuLevel()}, {"mkl_cbwr", MklBranch()}, {"cores", absl::StrCat(options.cores)}};
  inputs.fingerprints = plan.fingerprints;
  if (resume) inputs.changes = resume->manifest.changes;
  return directory.Write("manifest.json", ManifestJson(inputs));
}

std::string Absolute(const RunDirectory& directory) {
  return std::filesystem::weakly_canonical(directory.path()).string();
}

// Returns the checkpoint that the run goes on from if it lies in the run's own directory, and
// otherwise null.
const ResumePoint* OwnResumePoint(const Output& output) {
  const bool own = output.resume && output.resume->source == Absolute(*output.directory);
  return own ? &*output.resume : nullptr;
}

absl::StatusOr<std::vector<std::unique_ptr<MetricSink>>> MakeSinks(const Plan& plan,
                                                                   const Output& output) {
  std::map<std::string, std::string> positions;
  if (const ResumePoint* point = OwnResumePoint(output)) {
    positions = point->manifest.metrics;
  }
  std::vector<std::unique_ptr<MetricSink>> sinks;
  for (const PluginRef& ref : plan.config.metric_sink()) {
    ASSIGN_OR_RETURN(auto sink, Registry<MetricSink>::Global().Create(
                                    ref, {output.directory->path(), positions[ref.name()]}));
    sinks.push_back(std::move(sink));
  }
  return sinks;
}

constexpr int64_t kTimelineBytes = 64 << 20;
constexpr char kHangReport[] = "hang_report.txt";
constexpr char kSummary[] = "summary.json";
constexpr char kSourcePatch[] = "source.patch";

RunResult Failed(const absl::Status& reason) {
  RunResult result;
  result.status = RunStatus::kFailed;
  result.message = std::string(reason.message());
  result.train_loss = NAN;  // no loss over nothing
  return result;
}

// Returns the end of a message about a run that has failed: from where it can go on.
std::string WayOn(const RunDirectory& directory) {
  const std::vector<int64_t> steps = CheckpointDirectory(directory.path()).Steps();
  if (steps.empty()) return "";
  return absl::StrCat("; --resume goes on from the checkpoint after step ", steps[0]);
}

absl::Status WithWayOn(const absl::Status& reason, const RunDirectory& directory) {
  return {reason.code(), absl::StrCat(reason.message(), WayOn(directory))};
}

// Records in the directory `path` that the run has failed. This must happen at once, because when
// one process dies, mpirun may kill the others within milliseconds.
void WriteFailure(const Plan& plan, const absl::Status& reason, const std::string& path) {
  absl::Status written = WriteFileAtomically(absl::StrCat(path, "/", kSummary),
                                             SummaryJson(plan, Failed(reason)), Until::kVisible);
  written.Update(WriteFileAtomically(absl::StrCat(path, "/STATUS"),
                                     absl::StrCat(RunStatusName(RunStatus::kFailed), "\n"),
                                     Until::kVisible));
  if (!written.ok()) LOG(WARNING) << written.message();
}

// Writes the files that say what is run. This happens before the first step, so that a run fails
// early if its directory cannot be written.
absl::Status BeginRecord(const Plan& plan, const RunDirectory& directory,
                         const std::optional<ResumePoint>& resume, const RunOptions& options,
                         absl::Time start) {
  RETURN_IF_ERROR(directory.SetStatus(RunStatus::kRunning));
  // The results of an earlier part of the run are no longer valid.
  std::error_code error;
  for (const char* name : {kSummary, kSourcePatch}) {
    std::filesystem::remove(directory.File(name), error);
  }
  const std::string patch = BuildPatch();
  if (!patch.empty()) RETURN_IF_ERROR(directory.Write(kSourcePatch, patch));
  RETURN_IF_ERROR(directory.Write("config.textproto", WithFormat(PrintText(plan.config))));
  RETURN_IF_ERROR(KeepPython(plan.config, directory));
  const auto earlier = ReadFile(directory.File("command.txt"));
  RETURN_IF_ERROR(directory.Write(
      "command.txt",
      absl::StrCat(earlier.ok() ? *earlier : "", ShellLine(options.command_line), "\n")));
  return WriteManifest(plan, directory, resume, options, start, /*ended=*/false);
}

// Opens a file to which the run adds lines, and goes on where it was at the checkpoint `point`. If
// that is null, the file begins anew.
template <typename Writer>
absl::StatusOr<std::unique_ptr<Writer>> OpenLines(const Output& output, const std::string& name,
                                                  const ResumePoint* point) {
  std::string position;
  if (point != nullptr) {
    const auto found = point->manifest.metrics.find(name);
    if (found != point->manifest.metrics.end()) position = found->second;
  }
  return Writer::Open(output.directory->File(name), position);
}

// Returns the checkpoint at which the record of the run's laps goes on, or null. If it is that of
// another run, this one takes over the laps before it, so that it can be repeated from its first
// step.
const ResumePoint* TakeOverLaps(const Output& output) {
  if (!output.resume) return nullptr;
  if (OwnResumePoint(output) == nullptr) {
    std::error_code error;  // Without these laps the run can still be repeated from here on.
    std::filesystem::copy_file(absl::StrCat(output.resume->source, "/", kLapFile),
                               output.directory->File(kLapFile), error);
  }
  return &*output.resume;
}

// Objects that the options of a monitor refer to, and that therefore must outlive it.
struct MonitorFiles {
  std::unique_ptr<TraceFile> timeline;         // in the lead
  std::unique_ptr<DigestTrailWriter> digests;  // in the lead, if the config asks for digests
  std::unique_ptr<LapWriter> laps;             // in the lead, with train.sync_seconds
  std::promise<std::string> run_directory;  // in other processes: the lead's directory, once known
};

// Returns what the lead knows about the run's start and must tell all other processes.
RunStart StartOf(const Plan& plan, const Output& output) {
  RunStart start;
  start.mutable_fingerprints()->insert(plan.fingerprints.begin(), plan.fingerprints.end());
  if (output.directory == nullptr) return start;
  start.set_run_directory(Absolute(*output.directory));
  if (output.resume) {
    start.set_source(output.resume->source);
    start.set_step(output.resume->manifest.step);
    const auto frozen = FrozenFiles(output.resume->manifest);
    start.mutable_frozen()->insert(frozen.begin(), frozen.end());
  }
  return start;
}

// Checks that this process has read the same files as the lead, whose start is `start`. On another
// machine something else may lie under the same path.
absl::Status CheckSameFiles(const Plan& plan, const RunStart& start) {
  for (const auto& [name, fingerprint] : plan.fingerprints) {
    const auto found = start.fingerprints().find(name);
    if (found != start.fingerprints().end() && found->second == fingerprint) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("on ", HostName(), " the contents of ", SubjectOf(name, plan.config),
                     " are not those that worker 0 has; all machines must have the same files"));
  }
  return absl::OkStatus();
}

// Returns the options of this process's monitor, which differ between the lead and other processes.
absl::StatusOr<MonitorOptions> OptionsOf(const Plan& plan, const Output& output,
                                         const RunOptions& options, ProcessGroup* group,
                                         MonitorFiles* files) {
  const RunDirectory* directory = output.directory.get();
  MonitorOptions monitor;
  monitor.group = group;
  monitor.end = options.end;
  monitor.record_timeline = options.timeline;
  if (directory == nullptr) {
    monitor.failed = [&plan, group, failed = options.failed, survives = options.survives_losses,
                      told =
                          files->run_directory.get_future().share()](const absl::Status& reason) {
      // If the lead is lost, the others record the failure in its place, all of them, because any
      // may have been lost with it. They can do so only if they share the run's directory with the
      // lead.
      const bool is_told = told.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
      const bool goes_on = survives && IsLoss(reason);
      if (group->lead_is_lost() && is_told && !goes_on) {
        WriteFailure(plan, reason, told.get());
      }
      if (failed) failed(reason);
    };
    return monitor;
  }
  if (options.timeline) {
    ASSIGN_OR_RETURN(files->timeline,
                     TraceFile::Create(directory->File("trace.json"), kTimelineBytes));
    monitor.timeline = [file = files->timeline.get()](std::string events) { file->Append(events); };
  }
  if (plan.config.train().digest_every_steps() > 0) {
    ASSIGN_OR_RETURN(files->digests, OpenLines<DigestTrailWriter>(output, kDigestTrailFile,
                                                                  OwnResumePoint(output)));
    monitor.digests = files->digests.get();
  }
  if (plan.config.train().has_sync_seconds()) {
    ASSIGN_OR_RETURN(files->laps, OpenLines<LapWriter>(output, kLapFile, TakeOverLaps(output)));
    monitor.laps = files->laps.get();
  }
  monitor.publish_page = [directory, progress = options.progress](const std::string& page) {
    const absl::Status written = directory->Write(kHangReport, page);
    progress->Finish();
    std::fprintf(stderr, "%s", page.c_str());
    if (!written.ok()) LOG(WARNING) << written.message();
  };
  monitor.failed = [&plan, directory, failed = options.failed,
                    survives = options.survives_losses](const absl::Status& reason) {
    if (survives && IsLoss(reason)) return failed(reason);
    const absl::Status told = WithWayOn(reason, *directory);
    WriteFailure(plan, told, directory->path());
    if (failed) failed(told);
  };
  return monitor;
}

// Workers that are away at the checkpoint load no file, so the monitor keeps what they have sent.
absl::Status CarryOverAbsent(const Plan& plan, const ResumePoint& point, Monitor* monitor) {
  const CheckpointManifest& manifest = point.manifest;
  const CheckpointDirectory directory(point.source);
  const int workers = plan.config.workers();
  for (int worker = 0; worker < workers; ++worker) {
    if (manifest.checksums.count(WorkerFile(worker)) == 0) {
      monitor->CarryOver(worker, std::nullopt);
    } else if (!EraOf(plan.eras, manifest.step).membership.alive[worker]) {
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

// Restores the metrics and totals of a run to what they were when its checkpoint was made.
absl::Status RestoreRecord(const ResumePoint& point, Monitor* monitor) {
  const CheckpointDirectory directory(point.source);
  ASSIGN_OR_RETURN(const auto file, directory.OpenFile(point.manifest, kRecordFile));
  TensorLoader loader(/*layout=*/nullptr, &file->tensors());
  RETURN_IF_ERROR(
      WithContext(monitor->VisitState(&loader), directory.Path(point.manifest.step, kRecordFile)));
  return loader.CheckAllUsed();
}

// Makes the monitor to which the workers of this process report. In the lead this also begins the
// record of the run.
absl::StatusOr<std::unique_ptr<Monitor>> MakeMonitor(const Plan& plan, const Output& output,
                                                     const RunOptions& options, absl::Time start,
                                                     ProcessGroup* group, MonitorFiles* files) {
  std::vector<std::unique_ptr<MetricSink>> sinks;
  if (output.directory != nullptr) {
    // The status comes first, so that an earlier checkpoint never passes for the end of the run.
    RETURN_IF_ERROR(output.directory->SetStatus(RunStatus::kRunning));
    const ResumePoint* const own = OwnResumePoint(output);
    RETURN_IF_ERROR(GoBackTo(output.directory->path(), own == nullptr ? -1 : own->manifest.step));
    RETURN_IF_ERROR(BeginRecord(plan, *output.directory, output.resume, options, start));
    ASSIGN_OR_RETURN(sinks, MakeSinks(plan, output));
  }
  ASSIGN_OR_RETURN(MonitorOptions monitor_options, OptionsOf(plan, output, options, group, files));
  auto monitor = std::make_unique<Monitor>(&plan, options.progress, std::move(sinks),
                                           std::move(monitor_options));
  if (output.resume) {
    RETURN_IF_ERROR(RestoreRecord(*output.resume, monitor.get()));
    RETURN_IF_ERROR(CarryOverAbsent(plan, *output.resume, monitor.get()));
  }
  return monitor;
}

// Tells the other processes, which are about to start the run, that it does not take place, and
// why. Returns the reason.
absl::Status EndAll(Backend* backend, const RunOptions& options, const absl::Status& reason) {
  if (backend->processes() == nullptr) return reason;
  if (options.failed) options.failed(reason);  // now, because ending the others can take seconds
  (void)backend->Run([&](Communicator*) { return reason; });
  return reason;
}

// Trains the workers of this process. `result` gets what was reached, even if the run fails.
absl::Status TrainAndMeasure(const Plan& plan, Backend* backend, const Output& output,
                             const RunOptions& options, absl::Time start, RunDisks* disks,
                             RunResult* result) {
  ProcessGroup* const group = backend->processes();
  if (const absl::Status opened = disks->Open(output.resume); !opened.ok())
    return EndAll(backend, options, opened);
  MonitorFiles files;
  const auto monitor = MakeMonitor(plan, output, options, start, group, &files);
  if (!monitor.ok()) return EndAll(backend, options, monitor.status());
  if (const absl::Status sent = disks->SendLogs(); !sent.ok())
    return EndAll(backend, options, sent);
  if (options.watch) options.watch(monitor->get(), output.directory.get());
  const Train& train = plan.config.train();
  const bool ends_at_target = output.resume && train.stop_at_target() &&
                              FirstAtTarget(train, (*monitor)->Result().validations) != nullptr;
  std::vector<TrainedState> states(plan.config.workers());
  absl::Status status = backend->Run([&](Communicator* comm) -> absl::Status {
    RunStart place = StartOf(plan, output);
    place.set_ends_at_target(ends_at_target);
    place.set_own_disks(disks->are_several());
    if (group != nullptr) {
      ASSIGN_OR_RETURN(place, ShareStart(place, group->workers(), comm));
      RETURN_IF_ERROR(disks->UseOwnPaths(&place));
      if (const RunDirectory* kept = disks->kept()) {
        RETURN_IF_ERROR(BeginRecord(plan, *kept, disks->resumed(), options, start));
      }
      RETURN_IF_ERROR(CheckSameConfig(plan.config, place.step() > 0, group->workers(), comm));
      if (group->process() == 0) {
        RETURN_IF_ERROR(CheckWriterStays(plan.config.faults(), comm->rank(), place.step()));
      }
      RETURN_IF_ERROR(CheckSameFiles(plan, place));
      if (!place.run_directory().empty()) files.run_directory.set_value(place.run_directory());
    }
    if (output.resume) {
      const std::vector<std::string>& changes = output.resume->manifest.changes;
      *place.mutable_changes() = {changes.begin(), changes.end()};
    }
    Trainer trainer(&plan, comm, monitor->get(), place, [&](const SavedStep& saved) {
      DirectoryStore directory(place.run_directory());
      return disks->Commit(saved, options.store != nullptr ? options.store : &directory,
                           options.head);
    });
    ASSIGN_OR_RETURN(states[comm->rank()], trainer.Run());
    return absl::OkStatus();
  });
  if (options.watch) options.watch(nullptr, nullptr);
  options.progress->Finish();

  *result = (*monitor)->Result();
  // Equal for all workers that are there at the end. The others have no digest.
  const auto trained = std::find_if(states.begin(), states.end(), [](const TrainedState& state) {
    return state.state_digest != 0;
  });
  if (trained != states.end()) {
    result->goes_on = result->goes_on && trained->interrupted;
    result->state_digest = trained->state_digest;
    result->evaluated = trained->test.has_value();
    result->test = trained->test.value_or(Evaluation());
  }
  status.Update((*monitor)->Flush());
  return status;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Backend>> MakeBackend(const Plan& plan, int cores,
                                                     Gathering* gathering) {
  const Experiment& config = plan.config;
  return Registry<Backend>::Global().Create(
      config.backend(), {config.workers(), config.workers_per_node(), cores, config.seed(),
                         config.faults(), gathering});
}

bool IsLoss(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
}

absl::StatusOr<RunResult> RunTraining(const Plan& plan,
                                      const std::function<absl::StatusOr<Output>()>& open,
                                      const RunOptions& options) {
  ASSIGN_OR_RETURN(const auto backend, MakeBackend(plan, options.cores, options.gathering));
  RunDisks disks(plan.config, backend->processes(), options.disk);
  absl::Status connected =
      options.connected ? options.connected(backend->processes()) : absl::OkStatus();
  if (connected.ok()) connected = disks.Survey(options.found_disks);
  if (!connected.ok()) return EndAll(backend.get(), options, connected);
  const absl::StatusOr<Output> output = open();
  if (!output.ok()) return EndAll(backend.get(), options, output.status());
  if (const absl::Status agreed = disks.Propose(output->resume); !agreed.ok()) {
    return EndAll(backend.get(), options, agreed);
  }
  const absl::Time start = absl::Now();
  RunResult result;
  const OnOutOfMemory record([&](const absl::Status& reason) {
    if (const RunDirectory* directory = output->directory.get()) {
      WriteFailure(plan, WithWayOn(reason, *directory), directory->path());
    }
  });
  absl::Status status = ExplainOutOfMemory(
      TrainAndMeasure(plan, backend.get(), *output, options, start, &disks, &result));
  if (options.survives_losses && IsLoss(status)) return status;
  const RunDirectory* directory = output->directory.get();
  if (directory == nullptr) {
    if (const RunDirectory* kept = disks.kept()) {
      if (status.ok()) status = disks.AwaitEnd();
      if (status.ok()) {
        status = WriteManifest(plan, *kept, disks.resumed(), options, start, /*ended=*/true);
      } else if (!options.survives_losses || !IsLoss(status)) {
        WriteFailure(plan, status, kept->path());
      }
    }
    if (!status.ok()) return status;
    return result;
  }
  if (options.survives_losses) {
    ASSIGN_OR_RETURN(const std::vector<EraRecord> eras, ReadEras(directory->path()));
    result.lost_workers = LostWorkers(eras);
  }
  status.Update(WriteManifest(plan, *directory, output->resume, options, start, /*ended=*/true));
  if (!status.ok()) {
    status = WithWayOn(status, *directory);
    RunResult failed = Failed(status);
    failed.time = std::move(result.time);
    failed.overhead = result.overhead;
    failed.steps = result.steps;
    failed.lost_workers = std::move(result.lost_workers);
    failed.validations = std::move(result.validations);
    result = std::move(failed);
  }
  if (result.status == RunStatus::kDiverged) result.message += WayOn(*directory);
  DirectoryStore own(directory->path());
  RunStore* const store = options.store != nullptr ? options.store : &own;
  const std::string summary = SummaryJson(plan, result);
  status.Update(store->End(result.status, summary, options.head));
  if (options.survives_losses && IsLoss(status)) return status;
  if (!status.ok()) {
    (void)directory->SetStatus(RunStatus::kFailed);
    return status;
  }
  disks.End(result.status, summary);
  return result;
}

}  // namespace starling
