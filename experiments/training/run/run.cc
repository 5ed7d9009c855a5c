#include "experiments/training/run/run.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/memory/exhaustion.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/summary.h"
#include "experiments/record/target.h"
#include "experiments/training/history/elastic_trainer.h"
#include "experiments/training/history/replay_trainer.h"

namespace starling {
namespace {

std::string Absolute(const std::string& directory) {
  return std::filesystem::weakly_canonical(directory).string();
}

// Returns the checkpoint that the run goes on from if it lies in the run's own directory, and
// otherwise null.
const ResumePoint* OwnResumePoint(const Output& output) {
  const bool own = output.resume && output.resume->source == Absolute(output.directory->path());
  return own ? &*output.resume : nullptr;
}

std::map<std::string, std::string> PositionsAt(const ResumePoint* point) {
  return point == nullptr ? std::map<std::string, std::string>() : point->manifest.metrics;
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

}  // namespace

absl::StatusOr<std::unique_ptr<Backend>> MakeBackend(const Plan& plan, int cores,
                                                     Gathering* gathering) {
  const Experiment& config = plan.config;
  cores = std::max(1, cores / std::max(1, config.train().threads_per_worker()));
  return Registry<Backend>::Global().Create(
      config.backend(), {config.workers(), config.workers_per_node(), cores, config.seed(),
                         config.faults(), gathering});
}

RunStart StartOf(const Plan& plan, const std::string& directory,
                 const std::optional<ResumePoint>& resume) {
  RunStart start;
  start.mutable_fingerprints()->insert(plan.fingerprints.begin(), plan.fingerprints.end());
  start.set_run_directory(Absolute(directory));
  if (!resume) return start;
  start.set_source(resume->source);
  start.set_step(resume->manifest.step);
  start.set_changes_applied(ChangesAppliedIn(resume->manifest, plan.config.faults()));
  const auto frozen = FrozenFiles(resume->manifest);
  start.mutable_frozen()->insert(frozen.begin(), frozen.end());
  return start;
}

absl::Status Participant::Connect() {
  ASSIGN_OR_RETURN(backend_, MakeBackend(*plan_, options_.cores));
  return absl::OkStatus();
}

absl::Status Participant::Agree() {
  ASSIGN_OR_RETURN(output_, open_());
  return Begin({});
}

absl::Status Participant::OpenLogs(MonitorOptions* monitor) {
  const RunDirectory* const directory = output_.directory.get();
  if (options_.timeline) {
    ASSIGN_OR_RETURN(timeline_, TraceFile::Create(directory->File("trace.json"), kTimelineBytes));
    monitor->timeline = [this](std::string events) { timeline_->Append(events); };
  }
  if (plan_->config.train().digest_every_steps() > 0) {
    ASSIGN_OR_RETURN(
        digests_, DigestTrailWriter::Open(directory->File(kDigestTrailFile),
                                          PositionsAt(OwnResumePoint(output_))[kDigestTrailFile]));
  }
  if (plan_->config.train().has_sync_seconds()) {
    ASSIGN_OR_RETURN(laps_, LapWriter::Open(directory->File(kLapFile),
                                            PositionsAt(TakeOverLaps(output_))[kLapFile]));
  }
  monitor->digests = digests_.get();
  monitor->laps = laps_.get();
  monitor->publish_page = [this, directory](const std::string& page) {
    PublishHangReport(page, directory, options_.progress);
  };
  return absl::OkStatus();
}

absl::Status Participant::Begin(MonitorOptions monitor) {
  origin_.start = absl::Now();
  monitor.end = options_.end;
  monitor.record_timeline = options_.timeline;
  std::vector<std::unique_ptr<MetricSink>> sinks;
  if (const RunDirectory* const directory = output_.directory.get()) {
    // The status comes first, so that an earlier checkpoint never passes for the end of the run.
    RETURN_IF_ERROR(directory->SetStatus(RunStatus::kRunning));
    const ResumePoint* const own = OwnResumePoint(output_);
    RETURN_IF_ERROR(GoBackTo(directory->path(), own == nullptr ? -1 : own->manifest.step));
    RETURN_IF_ERROR(BeginRecord(*plan_, *directory, output_.resume, origin_));
    ASSIGN_OR_RETURN(sinks, MakeSinks(*plan_, directory->path(), PositionsAt(own)));
    RETURN_IF_ERROR(OpenLogs(&monitor));
    start_ = StartOf(*plan_, directory->path(), output_.resume);
  }
  monitor_ =
      std::make_unique<Monitor>(plan_, options_.progress, std::move(sinks), std::move(monitor));
  if (!output_.resume) return absl::OkStatus();
  RETURN_IF_ERROR(RestoreRecord(*plan_, *output_.resume, monitor_.get()));
  const starling::Train& train = plan_->config.train();
  start_.set_ends_at_target(train.stop_at_target() &&
                            FirstAtTarget(train, monitor_->Result().validations) != nullptr);
  return absl::OkStatus();
}

absl::StatusOr<TrainedState> Participant::Train(Communicator* comm) {
  return TrainFrom(start_, comm);
}

absl::StatusOr<TrainedState> Participant::TrainFrom(const RunStart& shared, Communicator* comm) {
  RunStart start = shared;
  std::vector<int> writers;
  if (output_.resume) {
    const CheckpointManifest& manifest = output_.resume->manifest;
    *start.mutable_changes() = {manifest.changes.begin(), manifest.changes.end()};
    writers = WritersOf(manifest);
  }
  const CommitStep commit = [this](const SavedStep& saved) { return Commit(saved); };
  if (plan_->config.faults().change_size() > 0) {
    return TrainByHistory(plan_, comm, monitor_.get(), start, writers, commit);
  }
  return Trainer(plan_, comm, monitor_.get(), start, commit).Run();
}

absl::Status Participant::Commit(const SavedStep& saved) {
  return InstallAndPrune(saved, CheckpointDirectory(start_.run_directory()),
                         plan_->config.checkpoint().keep());
}

absl::StatusOr<RunResult> Participant::End(absl::Status status, RunResult result) {
  const RunDirectory* const directory = output_.directory.get();
  if (directory == nullptr)
    return status.ok() ? absl::StatusOr<RunResult>(std::move(result)) : status;
  status.Update(WriteManifest(*plan_, *directory, output_.resume, origin_, /*ended=*/true));
  if (!status.ok()) {
    status = WithWayOn(status, directory->path());
    result = FailedResult(status, std::move(result));
  }
  if (result.status == RunStatus::kDiverged) result.message += WayOn(directory->path());
  status.Update(RunDirectory::End(directory->path(), result.status, SummaryJson(*plan_, result)));
  if (status.ok()) return result;
  (void)directory->SetStatus(RunStatus::kFailed);
  return status;
}

absl::StatusOr<RunResult> Participant::Run() {
  RETURN_IF_ERROR(Connect());
  if (const absl::Status agreed = Agree(); !agreed.ok()) {
    return End(ExplainOutOfMemory(agreed), {});
  }
  const RunDirectory* const directory = output_.directory.get();
  const OnOutOfMemory record([&](const absl::Status& reason) {
    if (directory != nullptr)
      WriteFailure(*plan_, WithWayOn(reason, directory->path()), directory->path());
  });
  if (options_.watch) options_.watch(monitor_.get(), directory);
  std::vector<TrainedState> states(plan_->config.workers());
  absl::Status status = backend_->Run([&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(states[comm->rank()], Train(comm));
    return absl::OkStatus();
  });
  if (options_.watch) options_.watch(nullptr, nullptr);
  options_.progress->Finish();
  RunResult result = monitor_->Result();
  // Equal for all workers that are there at the end. The others have no digest.
  const auto trained = std::find_if(states.begin(), states.end(), [](const TrainedState& state) {
    return state.state_digest != 0;
  });
  if (trained != states.end()) trained->AddTo(&result);
  status.Update(monitor_->Flush());
  return End(ExplainOutOfMemory(status), std::move(result));
}

}  // namespace starling
