#include "experiments/launch/recovery.h"

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "comm/processes/left_out.h"
#include "core/events.h"
#include "core/status.h"
#include "experiments/launch/keep_worker.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/own_site.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/era_log.h"
#include "experiments/record/run_directory.h"
#include "experiments/sites/founding.h"
#include "experiments/sites/member_starter.h"
#include "experiments/sites/presence.h"
#include "experiments/sites/site_store.h"

namespace starling {
namespace {

// Returns the worker's lock and the folders above it, innermost first, as far as they are missing.
std::vector<std::filesystem::path> MissingForLock(const std::string& run_directory, int worker) {
  std::vector<std::filesystem::path> missing;
  std::error_code error;
  for (std::filesystem::path path = WorkerLockFile(run_directory, worker);
       path.has_relative_path() && !std::filesystem::exists(path, error);
       path = path.parent_path()) {
    missing.push_back(path);
  }
  return missing;
}

absl::StatusOr<int> KeepSite(const SiteFolder& site, const std::string& run_directory,
                             std::vector<std::string> command) {
  ASSIGN_OR_RETURN(const auto store, SiteStore::Open(site, run_directory, absl::ZeroDuration()));
  RETURN_IF_ERROR(RecallClusterFromRun(site, run_directory));
  const std::vector<std::filesystem::path> made = MissingForLock(run_directory, site.worker);
  ASSIGN_OR_RETURN(const auto starter, MemberStarter::Open(site, ProgramFile()));
  ASSIGN_OR_RETURN(const auto presence, Presence::Announce(site));
  ASSIGN_OR_RETURN(const int code,
                   KeepWorker(site.worker, run_directory, std::move(command), store.get()));
  if (code != 0) {
    std::error_code not_empty;  // A site that was refused leaves nothing behind.
    for (const std::filesystem::path& path : made) std::filesystem::remove(path, not_empty);
    return code;
  }
  const absl::StatusOr<RunHead> read = store->Read();
  if (RunDirectory::StatusAt(run_directory) == RunStatusName(RunStatus::kDone)) {
    // A directory that was finished before has not been compared with the store.
    const absl::Status fits = read.ok() ? store->CheckHistory(*read) : absl::OkStatus();
    if (absl::IsFailedPrecondition(fits)) return fits;
    return 0;
  }
  // The run has ended while this site was away.
  ASSIGN_OR_RETURN(const RunHead head, read);
  RETURN_IF_ERROR(store->CatchUp(head));
  if (head.status == RunStatus::kRunning || head.status == RunStatus::kDone) return 0;
  return absl::AbortedError(absl::StrCat("the run has ", RunStatusName(head.status),
                                         " without this site; see ", run_directory,
                                         "/summary.json"));
}

}  // namespace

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
  RequestEventsOfWorkers();
  if (OwnSite() != nullptr) return KeepSite(*OwnSite(), found.directory, std::move(command_line));
  return KeepWorker(Launch()->rank, found.directory, std::move(command_line));
}

absl::StatusOr<std::optional<int>> Recovery::Rendezvous(const RunPlaceOptions& options, int arms,
                                                        const Job& job, RunPlace* place,
                                                        const std::function<void(bool)>& waiting) {
  if (!MustMeet(job.config)) return std::nullopt;
  RETURN_IF_ERROR(CheckCanMeet(options, *place, job.config, arms));
  directory_ = place->directory;
  waiting(true);
  auto met = TcpWorkers::Meet(*job.plan, Launch()->rank, directory_,
                              options.accept_changes ? Accept::kAll : Accept::kNothing);
  waiting(false);
  if (absl::IsCancelled(met.status())) {
    if (OwnSite() != nullptr) {
      std::printf(
          "%s: the run \"%s\" has ended, and the sites that were there have its model; a new "
          "run needs another name\n",
          directory_.c_str(), RunNameOf(directory_).c_str());
    }
    return 0;
  }
  if (absl::IsAborted(met.status())) return kNextEraExitCode;
  if (!met.ok()) SetLead(true);  // nobody else may be there to tell the user
  if (absl::IsUnavailable(met.status())) {
    Complain(met.status());
    return kResumableExitCode;
  }
  ASSIGN_OR_RETURN(workers_, std::move(met));
  SetLead(workers_->leads());
  if (OwnSite() != nullptr && !IsLead()) {
    const std::vector<int>& members = workers_->gathering()->workers;
    std::fprintf(stderr, "this site trains as worker %d of %s; worker %d shows the progress\n",
                 OwnSite()->worker, absl::StrJoin(members, ", ").c_str(), members[0]);
  }
  SetFaults(workers_->faults(), job.plan.get());
  if (workers_->gathering()->step > 0 && place->resume) {
    place->resume->step = workers_->gathering()->step;
  }
  survives_ = job.config.has_min_workers();
  if (survives_ && IsLead() && OwnSite() == nullptr) RunDirectory::TakeLock(directory_);
  return std::nullopt;
}

void Recovery::Attach(RunOptions* options) {
  if (workers_ != nullptr) {
    options->gathering = workers_->gathering();
    options->store = workers_->store();
    if (survives_) options->head = workers_->head();
    if (OwnSite() == nullptr) options->disk.reset();  // They have met in a common directory.
  }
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
    if (monitor == nullptr && monitor_ != nullptr) readmits_ = monitor_->readmits();
    monitor_ = monitor;
    if (watch) watch(monitor, directory);
    if (workers_ == nullptr) return;
    if (!survives_) return workers_->EndMeeting();
    if (monitor == nullptr) return workers_->WatchForReturns(nullptr);
    workers_->WatchForReturns([monitor] { monitor->RequestStop(StopReason::kNextEra); });
  };
}

absl::Status Recovery::PassOver(const absl::Status& damage, ResumeRequest request,
                                const Plan& plan) const {
  if (!survives_ || !absl::IsDataLoss(damage) || request.step < 0) return damage;
  // A site checks its own file before the next rendezvous, and tells the others.
  if (OwnSite() != nullptr) return absl::UnavailableError(damage.message());
  const int64_t damaged = std::exchange(request.step, -1);
  std::vector<std::string> notes;
  ASSIGN_OR_RETURN(const std::optional<ResumePoint> point, FindResumePoint(request, plan, &notes));
  if (!point) return damage;
  RETURN_IF_ERROR(GoBackTo(directory_, point->manifest.step));
  return absl::UnavailableError(absl::StrCat("the checkpoint after step ", damaged, " is damaged"));
}

bool Recovery::leaves_alone() const { return survives_ && OwnSite() != nullptr; }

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
  if (leaves_alone() && run.ok() && run->goes_on && !readmits_) {
    (void)NoteEnd(directory_, Launch()->rank, {false, "a site has left on request", 0});
  }
  return LeftOut(run.status()) == Launch()->rank ? kLeftOutExitCode : kNextEraExitCode;
}

}  // namespace starling
