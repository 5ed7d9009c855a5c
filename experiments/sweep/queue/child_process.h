// Processes that a launcher starts, and that end with it.
#ifndef EXPERIMENTS_SWEEP_QUEUE_CHILD_PROCESS_H_
#define EXPERIMENTS_SWEEP_QUEUE_CHILD_PROCESS_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/subprocess.h"
#include "experiments/sweep/queue/fork_server.h"

namespace starling {

class ChildProcess {
 public:
  // Starts `command` in a process group of its own. It runs on the processors `cores`, or on all if
  // that is empty, and its output is added to the file `log`. The system kills the child when the
  // thread that called this function ends, for whatever reason. So that thread must live as long as
  // the child may. A program that cannot be executed ends with exit code 127, as in a shell.
  // If `forks` is not null, the command is this program's, and is forked if that works.
  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(
      const std::vector<std::string>& command, const std::string& log,
      const std::vector<int>& cores, const ForkServer* forks = nullptr);

  // Kills the child if it still runs, and waits for its end.
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  // Returns the status that waitpid gives for a child that has ended, and nothing before that.
  std::optional<int> Poll();

  void Signal(int signal) const;  // sends a signal to the child, but not to its own children

 private:
  ChildProcess() = default;

  std::optional<Subprocess> process_;  // empty if the program could not be executed
};

// Returns what the shell line `command` prints, errors included. If it fails, returns UNAVAILABLE
// with that output.
absl::StatusOr<std::string> OutputOf(const std::string& command);

// Says how a process ended: "exit code 3" or "killed by signal 11 (Segmentation fault)".
std::string EndText(int wait_status);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_QUEUE_CHILD_PROCESS_H_
