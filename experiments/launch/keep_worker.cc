#include "experiments/launch/keep_worker.h"

#include <signal.h>
#include <string.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/launch.h"
#include "experiments/record/directory_store.h"
#include "experiments/record/era_log.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

constexpr int kMostStarts = 12;
// So long the others may take to begin without a worker: they start again, and wait for it.
constexpr int kSecondsUntilNeeded = 12;
constexpr int kMostIdleSeconds = 600;

// Follows the run in its store. While that is out of reach, what was last read counts.
class Lookout {
 public:
  Lookout(int worker, RunStore* store) : worker_(worker), store_(store) { Look(); }

  void Look() {
    absl::StatusOr<RunHead> head = store_->Read();
    if (!head.ok()) return;
    head_ = *std::move(head);
    if (!earlier_end_) earlier_end_ = head_.end;
    for (const SavedStep& saved : head_.checkpoints) {
      if (saved.HasFileOf(worker_)) own_ = std::max(own_, saved.manifest.step);
    }
  }

  // The steps of the newest checkpoint, and of the newest with this worker, or -1.
  int64_t newest() const { return head_.latest_step(); }
  int64_t own() const { return own_; }

  // A finished run may be resumed for more steps, so only a new end counts.
  bool IsOver() const { return !head_.end.empty() && head_.end != earlier_end_; }

  // Returns whether the others have begun an era without this worker.
  bool OthersGoOn() const {
    if (head_.eras.empty()) return false;
    const std::vector<int>& workers = head_.eras.back().workers;
    return !std::binary_search(workers.begin(), workers.end(), worker_);
  }

 private:
  const int worker_;
  RunStore* const store_;
  RunHead head_;
  std::optional<std::string> earlier_end_;
  int64_t own_ = -1;
};

// What a lost worker's parent does when it has waited.
enum class After { kStart, kRunIsOver, kStopped };

// Waits until the others have made `more` checkpoints, or need this worker. The signals of a run
// must be blocked.
After WaitForOthers(Lookout* run, int more) {
  const sigset_t signals = RunSignals();
  int64_t newest = run->newest();
  for (int seconds = 0, idle = 0;; ++seconds, ++idle) {
    if (run->IsOver()) return After::kRunIsOver;
    if (run->newest() > newest) {
      --more;
      idle = 0;
    }
    newest = run->newest();
    // Before the first checkpoint nobody goes on without anybody.
    const bool is_needed = newest < 0 || (seconds >= kSecondsUntilNeeded && !run->OthersGoOn());
    if (more <= 0 || is_needed || idle > kMostIdleSeconds) return After::kStart;
    const timespec second = {1, 0};
    const int signal = sigtimedwait(&signals, nullptr, &second);
    if (signal > 0 && signal != SIGUSR2) return After::kStopped;
    run->Look();
  }
}

// Makes sure that only one process keeps this worker. The result is null where files have no locks.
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

absl::StatusOr<int> KeepWorker(int worker, const std::string& run_directory,
                               std::vector<std::string> command, RunStore* store) {
  ASSIGN_OR_RETURN(const auto lock, LockWorker(worker, run_directory));
  command.insert(command.begin(), {"env", absl::StrCat(kWorkerVariable, "=", worker)});
  DirectoryStore directory(run_directory);
  Lookout run(worker, store != nullptr ? store : &directory);
  // A signal that comes between two children waits for the next one.
  const sigset_t signals = RunSignals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  int starts = 0;  // since the run has made a new checkpoint
  int losses = 0;  // since this worker has taken part in a new one
  int64_t newest = run.newest(), own = run.own();
  while (true) {
    ASSIGN_OR_RETURN(const ProcessEnd end, RunProcess(command));
    if (end.code != 0 && !end.stopped) run.Look();
    const bool is_lost = end.signal != 0;
    const bool is_left_out = end.code == kLeftOutExitCode;
    // A worker that has waited in vain, because the network is split, tries again as long as the
    // others go on. If it ended, the launcher might end them.
    const bool tries_again = is_left_out || end.code == kNextEraExitCode ||
                             (end.code == kResumableExitCode && run.OthersGoOn());
    if (end.stopped) return tries_again || is_lost ? kResumableExitCode : end.code;
    if (!is_lost && !tries_again) return end.code;
    starts = run.newest() > newest ? 1 : starts + 1;
    newest = run.newest();
    std::string reason =
        is_left_out ? "could not be reached by another one" : "asked to begin again";
    if (is_lost || is_left_out) {
      losses = run.own() > own ? 1 : losses + 1;
      own = run.own();
    }
    if (is_left_out) losses = std::max(losses, 2);
    if (is_lost) {
      reason = absl::StrCat("ended by signal ", end.signal, " (", strsignal(end.signal), ")");
      RETURN_IF_ERROR(directory.NoteEnd(worker, {true, reason, 0}));
    }
    if (starts >= kMostStarts) {
      (void)WriteFileAtomically(run_directory + "/STATUS",
                                absl::StrCat(RunStatusName(RunStatus::kFailed), "\n"));
      return absl::AbortedError(absl::StrCat("worker ", worker, " was started ", starts,
                                             " times since the run has made a checkpoint, and at "
                                             "last ",
                                             is_lost ? "was " : "", reason,
                                             "; the run has failed"));
    }
    // The worker's next process would take this end for an earlier one, and wait.
    if (run.IsOver()) return 0;
    if (!is_lost && !is_left_out) continue;
    const int more = losses < 2 ? 0 : 1 << (losses - 2);
    switch (WaitForOthers(&run, more)) {
      case After::kStart:
        break;
      case After::kRunIsOver:
        return 0;
      case After::kStopped:
        return kResumableExitCode;
    }
  }
}

}  // namespace starling
