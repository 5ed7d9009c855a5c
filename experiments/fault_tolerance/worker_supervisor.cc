#include "experiments/fault_tolerance/worker_supervisor.h"

#include <signal.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "core/files/file_io.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/launch.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/era_log.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

constexpr int kMostStarts = 12;

// Makes sure that only one process supervises this worker. The result is null where files have no
// locks.
absl::StatusOr<std::unique_ptr<FileLock>> LockWorker(int worker, const std::string& run_directory) {
  std::error_code error;
  std::filesystem::create_directories(WorkersDirectory(run_directory), error);
  auto lock = FileLock::Try(WorkerLockFile(run_directory, worker));
  if (absl::IsFailedPrecondition(lock.status())) return nullptr;
  if (!lock.ok() || *lock != nullptr) return lock;
  return absl::FailedPreconditionError(
      absl::StrCat("run directory ", run_directory, ": another process trains worker ", worker,
                   " of this run; name another directory with --run_dir=DIR"));
}

}  // namespace

std::string WorkerLockFile(const std::string& run_directory, int worker) {
  return absl::StrCat(WorkersDirectory(run_directory), "/", worker, ".lock");
}

absl::StatusOr<int> SuperviseWorker(int worker, const std::string& run_directory,
                                    const std::vector<std::string>& command) {
  ASSIGN_OR_RETURN(const auto lock, LockWorker(worker, run_directory));
  const std::string variable = absl::StrCat(kWorkerVariable, "=", worker);
  // A finished run may be resumed for more steps, so only a new end counts.
  const std::string earlier_end = RunDirectory::EndAt(run_directory);
  const CheckpointDirectory checkpoints(run_directory);
  // A signal that comes between two children waits for the next one.
  const sigset_t signals = RunSignals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  absl::Duration pause;
  for (int starts = 1;; ++starts) {
    const std::vector<int64_t> before = checkpoints.Steps();
    ASSIGN_OR_RETURN(const ProcessEnd end, RunProcess(command, {variable}));
    if (end.signal == 0) return end.code;
    if (end.stopped) return kResumableExitCode;
    const std::string reason =
        absl::StrCat("ended by signal ", end.signal, " (", strsignal(end.signal), ")");
    RETURN_IF_ERROR(NoteEnd(run_directory, worker, {true, reason, 0}));
    if (const std::vector<int64_t> now = checkpoints.Steps(); now != before && !now.empty()) {
      starts = 1;
      std::error_code error;
      if (std::filesystem::exists(checkpoints.Path(now[0], WorkerFile(worker)), error)) pause = {};
    }
    if (starts >= kMostStarts) {
      (void)WriteFileAtomically(run_directory + "/STATUS",
                                absl::StrCat(RunStatusName(RunStatus::kFailed), "\n"));
      return absl::AbortedError(
          absl::StrCat("worker ", worker, " was started ", starts,
                       " times since the run has made a checkpoint, and at last was ", reason,
                       "; the run has failed"));
    }
    const timespec time = absl::ToTimespec(pause);
    const int signal = sigtimedwait(&signals, nullptr, &time);
    if (signal > 0 && signal != SIGUSR2) return kResumableExitCode;
    pause = std::clamp(2 * pause, absl::Milliseconds(100), absl::Seconds(2));
    const std::string end_now = RunDirectory::EndAt(run_directory);
    if (!end_now.empty() && end_now != earlier_end) return 0;
  }
}

}  // namespace starling
