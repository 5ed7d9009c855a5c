#include "core/subprocess.h"

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

struct SubprocessPipe {
  ~SubprocessPipe() {
    CloseWriter();
    if (ends[0] >= 0) close(ends[0]);
  }
  bool Open() { return pipe2(ends, O_CLOEXEC) == 0; }
  void CloseWriter() {
    if (ends[1] >= 0) close(ends[1]);
    ends[1] = -1;
  }
  int ends[2] = {-1, -1};
};

absl::Status NoSubprocess(int error) {
  return absl::UnavailableError(absl::StrCat("cannot start a process: ", std::strerror(error)));
}

// Returns false if it fails, with errno. The child may borrow the parent's memory here, so it must
// neither allocate nor lock.
bool PrepareChild(const SubprocessOptions& options, pid_t parent, const sigset_t& mask) {
  if (options.group == SubprocessOptions::Group::kOwn) setpgid(0, 0);
  if (options.group == SubprocessOptions::Group::kDetached) {
    setsid();
    constexpr int kMostDescriptors = 4096;
    for (int i = STDERR_FILENO + 1; i < kMostDescriptors; ++i) fcntl(i, F_SETFD, FD_CLOEXEC);
  }
  if (options.death_signal != 0) {
    prctl(PR_SET_PDEATHSIG, options.death_signal);
    if (getppid() != parent) _exit(1);  // It died before prctl could notice.
  }
  cpu_set_t cores;
  CPU_ZERO(&cores);
  for (const int core : options.cores) CPU_SET(core, &cores);
  if (!options.cores.empty()) sched_setaffinity(0, sizeof(cores), &cores);
  // If `from` is `to`, dup2 leaves it close-on-exec.
  const auto redirect = [](int from, int to) {
    return from < 0 || (dup2(from, to) >= 0 && fcntl(to, F_SETFD, 0) == 0);
  };
  if (!redirect(options.output, STDOUT_FILENO) || !redirect(options.errors, STDERR_FILENO))
    return false;
  if (options.empty_input) redirect(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  if (!options.directory.empty() && chdir(options.directory.c_str()) != 0) return false;
  for (int number = 1; number < NSIG; ++number) {  // No handler of the parent may run here.
    struct sigaction action {};
    if (sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_DFL) continue;
    if (action.sa_handler != SIG_IGN || (number == SIGINT && options.default_sigint)) {
      signal(number, SIG_DFL);
    }
  }
  sigprocmask(SIG_SETMASK, &mask, nullptr);
  sigprocmask(SIG_UNBLOCK, &options.unblocked, nullptr);
  return true;
}

// Blocks all signals, so that no handler runs in a new child, and returns the mask until then.
sigset_t PrepareParent() {
  struct sigaction ended {};  // If this process has inherited it as ignored, exit codes are lost.
  sigaction(SIGCHLD, nullptr, &ended);
  if (ended.sa_handler == SIG_IGN) signal(SIGCHLD, SIG_DFL);
  sigset_t all, mask;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &mask);
  return mask;
}

// Unlike fork, vfork needs no memory for a copy of a large process, and runs no fork handlers of
// MPI or OpenBLAS. posix_spawn cannot set a death signal. A failed child writes errno to `report`.
[[gnu::noinline]] pid_t SpawnChild(char* const* arguments, char* const* environment,
                                   const SubprocessOptions& options, const sigset_t& mask,
                                   int report) {
  const pid_t parent = getpid(), child = vfork();  // NOLINT(bugprone-unsafe-functions)
  if (child != 0) return child;
  // glibc's execvpe neither allocates nor locks.
  if (PrepareChild(options, parent, mask)) execvpe(arguments[0], arguments, environment);
  const int error = errno;
  _exit(write(report, &error, sizeof(error)) < 0 ? 126 : 127);
}

absl::StatusOr<pid_t> ForkWith(const std::function<pid_t()>& split, pid_t parent,
                               const std::function<int()>& body, const SubprocessOptions& options) {
  CHECK(options.variables.empty());
  std::fflush(nullptr);  // or both would write what is buffered
  const sigset_t mask = PrepareParent();
  const pid_t child = split();
  if (child == 0) {
    // Only the exit handlers that `body` adds are the child's to run, and those come first.
    on_exit(
        [](int code, void*) {
          std::fflush(nullptr);
          _exit(code);
        },
        nullptr);
    std::exit(PrepareChild(options, parent, mask) ? body() : 127);
  }
  const int error = errno;
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  if (child < 0) return NoSubprocess(error);
  return child;
}

}  // namespace

absl::StatusOr<Subprocess> Subprocess::Start(const std::vector<std::string>& command,
                                             const SubprocessOptions& options) {
  CHECK(!command.empty());
  const auto pointer = [](const std::string& text) { return const_cast<char*>(text.c_str()); };
  std::vector<char*> arguments(command.size() + 1), environment(options.variables.size());
  std::transform(command.begin(), command.end(), arguments.begin(), pointer);
  std::transform(options.variables.begin(), options.variables.end(), environment.begin(), pointer);
  for (char** inherited = environ; *inherited != nullptr; ++inherited) {
    const auto replaces = [&](absl::string_view variable) {
      return absl::StartsWith(*inherited, variable.substr(0, variable.find('=') + 1));
    };
    if (std::none_of(options.variables.begin(), options.variables.end(), replaces)) {
      environment.push_back(*inherited);
    }
  }
  environment.push_back(nullptr);

  SubprocessPipe report;
  if (!report.Open()) return NoSubprocess(errno);
  const sigset_t mask = PrepareParent();
  Subprocess child(SpawnChild(arguments.data(), environment.data(), options, mask, report.ends[1]));
  int error = errno;
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  if (child.pid_ < 0) return NoSubprocess(error);
  report.CloseWriter();
  // If another thread has just forked, say a data loader, that child keeps the pipe open.
  pollfd reported{report.ends[0], POLLIN, 0};
  if (TEMP_FAILURE_RETRY(poll(&reported, 1, /*timeout=*/2000)) == 0) return child;
  if (TEMP_FAILURE_RETRY(read(report.ends[0], &error, sizeof(error))) <= 0) return child;
  child.Wait();
  return FileError(error, "start", command[0]);
}

absl::StatusOr<Subprocess> Subprocess::Fork(const std::function<int()>& body,
                                            const SubprocessOptions& options) {
  ASSIGN_OR_RETURN(const pid_t child, ForkWith(fork, getpid(), body, options));
  return Adopt(child, options.group);
}

absl::StatusOr<pid_t> Subprocess::ForkSibling(const std::function<int()>& body,
                                              const SubprocessOptions& options) {
  // fork takes no flags. With one thread, all that glibc needs of it is the child's id in this
  // place.
  pid_t* own_id = nullptr;
  if (prctl(PR_GET_TID_ADDRESS, &own_id) != 0) return NoSubprocess(errno);
  const auto clone_sibling = [own_id] {
    constexpr int64_t kFlags = CLONE_PARENT | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | SIGCHLD;
    return static_cast<pid_t>(syscall(SYS_clone, kFlags, nullptr, nullptr, own_id, nullptr));
  };
  return ForkWith(clone_sibling, getppid(), body, options);
}

Subprocess Subprocess::Adopt(pid_t child, SubprocessOptions::Group group) {
  // The group must exist before anybody signals it.
  if (group == SubprocessOptions::Group::kOwn) setpgid(child, child);
  return Subprocess(child);
}

absl::StatusOr<Subprocess::Result> Subprocess::Run(const std::vector<std::string>& command,
                                                   SubprocessOptions options) {
  SubprocessPipe output, errors;
  if (!output.Open() || !errors.Open()) return NoSubprocess(errno);
  options.output = output.ends[1];
  options.errors = errors.ends[1];
  ASSIGN_OR_RETURN(Subprocess child, Start(command, options));
  output.CloseWriter();
  errors.CloseWriter();
  Result result;
  pollfd streams[2] = {{output.ends[0], POLLIN, 0}, {errors.ends[0], POLLIN, 0}};
  while (streams[0].fd >= 0 || streams[1].fd >= 0) {
    if (poll(streams, 2, /*timeout=*/-1) < 0) continue;  // interrupted
    for (int i = 0; i < 2; ++i) {
      if (streams[i].revents == 0) continue;
      char buffer[1 << 16];
      const ssize_t count = TEMP_FAILURE_RETRY(read(streams[i].fd, buffer, sizeof(buffer)));
      if (count > 0) (i == 0 ? result.output : result.errors).append(buffer, count);
      if (count <= 0) streams[i].fd = -1;  // which poll ignores
    }
  }
  result.status = child.Wait();
  return result;
}

void Subprocess::Reap(int flags) {
  int status = W_EXITCODE(1, 0);  // stays if other code has taken the child's status
  if (!status_ && TEMP_FAILURE_RETRY(waitpid(pid_, &status, flags)) != 0) status_ = status;
}

std::optional<int> Subprocess::Poll() {
  Reap(WNOHANG);
  return status_;
}

int Subprocess::Wait() {
  Reap(0);
  return *status_;
}

void Subprocess::Signal(int signal) const {
  if (!status_) kill(pid_, signal);
}

void Subprocess::SignalGroup(int signal) const {
  if (!status_) kill(-pid_, signal);
}

}  // namespace starling
