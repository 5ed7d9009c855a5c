#include "experiments/launch/recovery.h"

#include <cstdlib>
#include <utility>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "comm/processes/left_out.h"
#include "core/status.h"
#include "experiments/launch/keep_worker.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/record/era_log.h"
#include "experiments/record/run_directory.h"

namespace starling {

absl::StatusOr<std::optional<int>> SuperviseIfNeeded(const ConfigOptions& config,
                                                     const BuiltInConfig& built_in,
                                                     const RunPlaceOptions& place,
                                                     std::vector<std::string> command_line) {
  RETURN_IF_ERROR(Launch().status());
  if (Launch()->size == 1 || std::getenv(kWorkerVariable) != nullptr) return std::nullopt;
  ASSIGN_OR_RETURN(Job job, LoadBase(config, built_in));
  if (!MustMeet(job.config) || !job.config.has_min_workers()) return std::nullopt;
  const int arms = job.config.arm_size();
  RETURN_IF_ERROR(ResolveExperiment(job.locations, &job.config, &job.notes));
  ASSIGN_OR_RETURN(const RunPlace found, FindPlace(place, job.config));
  RETURN_IF_ERROR(CheckCanMeet(place, found, job.config, arms));
  command_line[0] = ProgramFile();
  command_line.insert(command_line.end(), {"--run_dir=" + found.directory, "--resume=auto"});
  return KeepWorker(Launch()->rank, found.directory, std::move(command_line));
}

absl::StatusOr<std::optional<int>> Recovery::Rendezvous(const RunPlaceOptions& options, int arms,
                                                        const Job& job, RunPlace* place,
                                                        const std::function<void(bool)>& waiting) {
  if (!MustMeet(job.config)) return std::nullopt;
  RETURN_IF_ERROR(CheckCanMeet(options, *place, job.config, arms));
  directory_ = place->directory;
  waiting(true);
  // A finished run may be resumed for more steps, so only a new end counts.
  const std::string earlier_end = RunDirectory::EndAt(directory_);
  auto met = TcpWorkers::Meet(*job.plan, Launch()->rank, directory_, [&] {
    const std::string end = RunDirectory::EndAt(directory_);
    return !end.empty() && end != earlier_end;
  });
  waiting(false);
  if (absl::IsCancelled(met.status())) return 0;
  if (absl::IsUnavailable(met.status())) {
    SetLead(true);  // nobody else may be there to tell the user
    Complain(met.status());
    return kResumableExitCode;
  }
  ASSIGN_OR_RETURN(workers_, std::move(met));
  SetLead(workers_->leads());
  SetFaults(workers_->faults(), job.plan.get());
  if (workers_->gathering()->step > 0 && place->resume) {
    place->resume->step = workers_->gathering()->step;
  }
  survives_ = job.config.has_min_workers();
  if (survives_ && IsLead()) RunDirectory::TakeLock(directory_);
  return std::nullopt;
}

void Recovery::Attach(RunOptions* options) {
  if (workers_ != nullptr) options->gathering = workers_->gathering();
  options->survives_losses = survives_;
  options->failed = [this, failed = std::move(options->failed)](const absl::Status& reason) {
    if (failed) failed(reason);
    if (!survives_ || !IsLoss(reason)) {
      Complain(reason);
      return;
    }
    const int64_t steps = monitor_ == nullptr ? 0 : monitor_->steps_made();
    (void)NoteEnd(directory_, Launch()->rank, {false, std::string(reason.message()), steps});
  };
  options->watch = [this, watch = std::move(options->watch)](Monitor* monitor,
                                                             const RunDirectory* directory) {
    monitor_ = monitor;
    if (watch) watch(monitor, directory);
    if (workers_ == nullptr) return;
    if (!survives_) return workers_->EndMeeting();
    if (monitor == nullptr) return workers_->WatchForReturns(nullptr);
    workers_->WatchForReturns([monitor] { monitor->RequestStop(StopReason::kNextEra); });
  };
}

bool Recovery::MustRestart(const absl::StatusOr<RunResult>& run) const {
  if (!run.ok()) return IsLoss(run.status());
  if (run->goes_on) return true;
  if (IsLead() || run->status == RunStatus::kInterrupted) return false;
  // If rank 0 fails before it has written the result, the others must produce it again.
  for (int tenths = 0; tenths < 100; ++tenths) {
    if (RunDirectory::StatusAt(directory_) != RunStatusName(RunStatus::kRunning)) return false;
    absl::SleepFor(absl::Milliseconds(100));
  }
  return true;
}

std::optional<int> Recovery::RestartCode(const absl::StatusOr<RunResult>& run) const {
  if (!survives_ || !MustRestart(run)) return std::nullopt;
  return LeftOut(run.status()) == Launch()->rank ? kLeftOutExitCode : kNextEraExitCode;
}

}  // namespace starling
