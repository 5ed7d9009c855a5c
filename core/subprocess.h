// Starts other programs. Any thread may do so.
#ifndef CORE_SUBPROCESS_H_
#define CORE_SUBPROCESS_H_

#include <signal.h>
#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace starling {

// By default a child inherits the environment, the signal mask, the ignored signals and every
// descriptor that is not close-on-exec.
struct SubprocessOptions {
  enum class Group {
    kParent,
    kOwn,       // The terminal's Ctrl-C reaches the parent alone.
    kDetached,  // It has its own session, and inherits only the standard streams.
  };
  Group group = Group::kParent;
  int death_signal = 0;                // which it gets when the thread that started it ends
  sigset_t unblocked{};                // signals to take out of its mask
  bool default_sigint = false;         // Shells start background jobs with SIGINT ignored.
  bool empty_input = false;            // whether it reads /dev/null
  int output = -1, errors = -1;        // descriptors that replace stdout and stderr
  std::vector<std::string> variables;  // NAME=value, added or replaced
  std::string directory;               // its working directory
  std::vector<int> cores;              // its CPU affinity, if the system grants that
};

// A handle, whose destruction does not end the child. Every `status` is one of waitpid.
class Subprocess {
 public:
  // Searches the PATH for command[0]. Returns UNAVAILABLE if the system has no process to spare,
  // and the error of FileError, such as NOT_FOUND, if the program cannot be executed.
  static absl::StatusOr<Subprocess> Start(const std::vector<std::string>& command,
                                          const SubprocessOptions& options = {});

  // Forks, and ends the child with the exit code that `body` returns. It keeps all descriptors and
  // the environment. No other thread may hold a lock that `body` needs.
  static absl::StatusOr<Subprocess> Fork(const std::function<int()>& body,
                                         const SubprocessOptions& options = {});

  // As Fork, but the child is one of this process's parent, which takes its id to Adopt. This
  // process must have a single thread. Returns UNAVAILABLE on a kernel without checkpoint and
  // restore.
  static absl::StatusOr<pid_t> ForkSibling(const std::function<int()>& body,
                                           const SubprocessOptions& options = {});
  static Subprocess Adopt(pid_t child, SubprocessOptions::Group group);

  // Starts `command`, collects what it prints, and waits for its end.
  struct Result {
    int status = 0;
    std::string output, errors;
  };
  static absl::StatusOr<Result> Run(const std::vector<std::string>& command,
                                    SubprocessOptions options = {});

  Subprocess(Subprocess&&) = default;
  Subprocess& operator=(Subprocess&&) = default;

  std::optional<int> Poll();  // returns the status once the child has ended
  int Wait();

  // These do nothing once the end was seen, because the id may then be another process's.
  void Signal(int signal) const;
  void SignalGroup(int signal) const;  // for a child with a group of its own

 private:
  explicit Subprocess(pid_t pid) : pid_(pid) {}
  void Reap(int flags);

  pid_t pid_;
  std::optional<int> status_;
};

}  // namespace starling

#endif  // CORE_SUBPROCESS_H_
