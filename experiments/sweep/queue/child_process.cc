#include "experiments/sweep/queue/child_process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<std::unique_ptr<ChildProcess>> ChildProcess::Start(
    const std::vector<std::string>& command, const std::string& log, const std::vector<int>& cores,
    const ForkServer* forks) {
  std::unique_ptr<ChildProcess> child(new ChildProcess);
  if (forks != nullptr) child->process_ = forks->Fork(command, log, cores);
  if (child->process_) return child;
  const int output = open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
  if (output < 0) return FileError(errno, "write", log);
  absl::StatusOr<Subprocess> process = Subprocess::Start(command, OptionsOfRun(output, cores));
  if (!process.ok()) {
    dprintf(output, "starling: %s\n", std::string(process.status().message()).c_str());
  }
  close(output);
  if (absl::IsUnavailable(process.status())) return process.status();
  if (process.ok()) child->process_ = *std::move(process);
  return child;
}

ChildProcess::~ChildProcess() {
  if (Poll()) return;
  process_->SignalGroup(SIGKILL);
  process_->Wait();
}

std::optional<int> ChildProcess::Poll() { return process_ ? process_->Poll() : W_EXITCODE(127, 0); }

void ChildProcess::Signal(int signal) const {
  // Only the child itself gets the signal. If it is mpirun, it passes the signal on to its
  // processes.
  if (process_) process_->Signal(signal);
}

absl::StatusOr<std::string> OutputOf(const std::string& command) {
  ASSIGN_OR_RETURN(const auto shell, Subprocess::Run({"/bin/sh", "-c", command + " 2>&1"}));
  const std::string output = shell.output + shell.errors;
  if (shell.status == 0) return output;
  return absl::UnavailableError(
      absl::StrCat(command, ": ", absl::StripTrailingAsciiWhitespace(output)));
}

std::string EndText(int wait_status) {
  if (WIFEXITED(wait_status)) return absl::StrCat("exit code ", WEXITSTATUS(wait_status));
  const int signal = WTERMSIG(wait_status);
  return absl::StrCat("killed by signal ", signal, " (", strsignal(signal), ")");
}

}  // namespace starling
