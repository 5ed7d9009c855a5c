#include "experiments/launch/local_workers.h"

#include <pthread.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <iterator>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/events.h"
#include "core/subprocess.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/launch.h"

namespace starling {
namespace {

class LocalWorkers {
 public:
  explicit LocalWorkers(absl::Duration patience) : patience_(patience) {}

  void Add(int rank, Subprocess process) { running_.emplace(rank, std::move(process)); }

  void KillSoon(absl::Duration within) {
    Send(SIGTERM);
    ending_ = true;
    terminate_at_ = absl::InfiniteFuture();
    kill_at_ = std::min(kill_at_, absl::Now() + within);
  }

  // Returns the exit code when all have ended. `signals` must be blocked.
  int Wait(const sigset_t& signals) {
    while (!running_.empty()) {
      // Another thread may take a SIGCHLD, so this also polls.
      const timespec tenth = {0, 100'000'000};
      const int signal = sigtimedwait(&signals, nullptr, &tenth);
      if (signal > 0 && signal != SIGCHLD) PassOn(signal);
      Reap();
      if (absl::Now() >= terminate_at_) KillSoon(2 * patience_);
      if (absl::Now() >= kill_at_) Send(SIGKILL);
    }
    // The workers got SIGUSR1 in place of Ctrl-C.
    return code_ == kResumableExitCode && first_stop_ == SIGINT ? kCtrlCExitCode : code_;
  }

 private:
  void Send(int signal) const {
    for (const auto& [rank, process] : running_) process.Signal(signal);
  }

  void PassOn(int signal) {
    if (signal == SIGUSR2) {
      Send(SIGUSR2);
    } else if (first_stop_ == 0) {
      first_stop_ = signal;
      Send(SIGUSR1);
    } else if (signal == SIGINT) {
      Send(SIGINT);
      KillSoon(absl::Seconds(1));
    }
  }

  void Reap() {
    for (auto worker = running_.begin(); worker != running_.end();) {
      const std::optional<int> status = worker->second.Poll();
      if (status) Ended(worker->first, *status);
      worker = status ? running_.erase(worker) : std::next(worker);
    }
  }

  void Ended(int rank, int status) {
    const int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    // A worker that is still starting has no handler for the signals that we send.
    const bool by_us = signal != 0 && (ending_ || (first_stop_ != 0 && signal == SIGUSR1));
    const int code = by_us ? kResumableExitCode : signal != 0 ? 128 + signal : WEXITSTATUS(status);
    if (code == 0) return;
    if (signal != 0 && !by_us) {
      PrintAndSendError(absl::StrCat("worker ", rank, " was ended by signal ", signal, " (",
                                     strsignal(signal), ")"));
      // The others may notice its death, and fail, before we do.
      if (code_ <= 1) code_ = code;
    }
    if (code_ == 0) code_ = code;
    // After an orderly stop the others may take as long as their checkpoints need.
    const bool is_orderly = signal == 0 && code == kResumableExitCode && first_stop_ != 0;
    if (!is_orderly && !ending_) terminate_at_ = std::min(terminate_at_, absl::Now() + patience_);
  }

  const absl::Duration patience_;
  std::map<int, Subprocess> running_;  // by rank
  int code_ = 0, first_stop_ = 0;
  bool ending_ = false;
  absl::Time terminate_at_ = absl::InfiniteFuture(), kill_at_ = absl::InfiniteFuture();
};

}  // namespace

absl::StatusOr<int> RunLocalWorkers(int workers, const std::vector<std::string>& command,
                                    absl::Duration patience) {
  sigset_t signals = RunSignals(), before;
  sigaddset(&signals, SIGCHLD);
  pthread_sigmask(SIG_BLOCK, &signals, &before);
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.death_signal = SIGTERM;
  options.unblocked = signals;
  options.empty_input = true;  // Reading the terminal would suspend a process of another group.
  LocalWorkers processes(patience);
  absl::Status started;
  for (int rank = 0; rank < workers; ++rank) {
    options.variables = {absl::StrCat("STARLING_RANK=", rank),
                         absl::StrCat("STARLING_WORLD_SIZE=", workers)};
    absl::StatusOr<Subprocess> process = Subprocess::Start(command, options);
    if (!process.ok()) {
      started = absl::UnavailableError(process.status().message());
      processes.KillSoon(patience);
      break;
    }
    processes.Add(rank, *std::move(process));
  }
  const int code = processes.Wait(signals);
  // A signal that came late must not replace the workers' exit code.
  const timespec now = {0, 0};
  while (sigtimedwait(&signals, nullptr, &now) > 0) {
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (!started.ok()) return started;
  return code;
}

}  // namespace starling
