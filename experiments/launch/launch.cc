#include "experiments/launch/launch.h"

#include <pthread.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "comm/processes/lost_lead.h"
#include "core/cpu_level.h"
#include "core/events.h"
#include "core/installed.h"
#include "core/status.h"
#include "core/subprocess.h"
#include "experiments/launch/interrupt.h"

namespace starling {

namespace {

absl::StatusOr<LaunchEnvironment>& OwnLaunch() {
  static auto* launch = new absl::StatusOr<LaunchEnvironment>(ReadLaunchEnvironment());
  return *launch;
}

std::atomic<bool>& Leads() {
  static std::atomic<bool> leads{!Launch().ok() || Launch()->rank == 0};
  return leads;
}

// Returns 2 if the user has made a mistake, and 1 if the machine fails.
int ExitCode(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kOutOfRange:
      return 2;
    default:
      return 1;
  }
}

}  // namespace

const absl::StatusOr<LaunchEnvironment>& Launch() { return OwnLaunch(); }
void SetLaunch(const LaunchEnvironment& launch) { OwnLaunch() = launch; }

bool IsLead() { return Leads(); }
void SetLead(bool leads) { Leads() = leads; }

bool HasListener() {
  if (IsLead() || !Launch().ok()) return IsLead();
  const std::string& launcher = Launch()->launcher;
  return (launcher == "torchrun" || launcher == kSiteLauncher) && Launch()->local_rank == 0;
}

int Complain(const absl::Status& status) {
  if (!HasListener() && !IsLostLead(status)) return ExitCode(status);
  static std::mutex mutex;
  static auto* const said = new std::string;
  std::lock_guard<std::mutex> lock(mutex);
  if (*said != status.message()) {
    *said = std::string(status.message());
    PrintAndSendError(*said);
  }
  return ExitCode(status);
}

std::string ProgramFile() {
  std::error_code not_a_link;
  const auto real = std::filesystem::read_symlink(OwnProgram(), not_a_link);
  return not_a_link ? OwnProgram() : real.string();
}

namespace {

// Returns the number of slots that hosts such as "a:2,b:2" have together. A host without a number
// has one slot.
absl::StatusOr<int> SlotsOf(const std::string& hosts) {
  int slots = 0;
  for (const absl::string_view host : absl::StrSplit(hosts, ',')) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(host, absl::MaxSplits(':', 1));
    int here = 1;
    const bool number = !absl::StrContains(host, ':') || absl::SimpleAtoi(parts.second, &here);
    if (parts.first.empty() || !number || here < 1) {
      return absl::InvalidArgumentError(
          absl::StrCat("--hosts=", hosts, ": \"", host, "\" is not of the form host:slots"));
    }
    slots += here;
  }
  return slots;
}

// Returns whether `arg` is the flag `name`. `value_follows` then says whether the next argument is
// the flag's value.
bool IsFlag(const std::string& arg, const std::string& name, bool* value_follows) {
  const size_t begin = arg.find_first_not_of('-');
  if (begin == 0 || begin == std::string::npos) return false;
  const std::string bare = arg.substr(begin);
  *value_follows = bare == name;
  return *value_follows || absl::StartsWith(bare, name + "=");
}

}  // namespace

std::string MpirunProgram() {
  // Set by whoever has chosen the MPI library: the installed command, or ./bazelw off Debian.
  if (const char* chosen = getenv("STARLING_MPIRUN")) return chosen;
  const bool is_bundle = getenv("STARLING_BUNDLE") != nullptr;  // which brings its own
  const bool has_debians = access("/usr/bin/mpirun.openmpi", X_OK) == 0;
  return has_debians && !is_bundle ? "mpirun.openmpi" : "mpirun";
}

absl::StatusOr<ProcessStart> MpirunCommand(int np, const std::string& hosts,
                                           const std::string& program,
                                           const std::vector<std::string>& args) {
  if (Launch().ok() && !Launch()->launcher.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--np and --hosts start processes, but ", Launch()->launcher,
        " has started this one already; leave them out, or unset its variables if they "
        "are left over"));
  }
  if (np < 0) return absl::InvalidArgumentError(absl::StrCat("--np=", np, ": it must be positive"));
  if (!hosts.empty()) {
    const auto slots = SlotsOf(hosts);
    if (!slots.ok()) return slots.status();
    if (np == 0) np = *slots;
    if (np > *slots) {
      return absl::InvalidArgumentError(
          absl::StrCat("--np=", np, " is more than the ", *slots, " slots of --hosts=", hosts));
    }
  }
  std::vector<std::string> command = {MpirunProgram(), "-np", absl::StrCat(np), "--bind-to",
                                      "none"};
  if (geteuid() == 0) command.push_back("--allow-run-as-root");
  if (hosts.empty()) {
    // In a job of a batch system mpirun would otherwise start them where the job has its slots.
    command.insert(command.end(), {"--oversubscribe", "--mca", "ras", "^slurm,tm,lsf,gridengine"});
  } else {
    command.insert(command.end(), {"--host", hosts});
    // mpirun would cut the slots of --hosts down to the job's tasks. And its daemons on other
    // nodes get Slurm's SIGTERM too, after which they wait this long, twice, to kill the workers.
    if (getenv("SLURM_JOB_ID") != nullptr) {
      command.insert(command.end(),
                     {"--oversubscribe", "--mca", "odls_base_sigkill_timeout", "10"});
    }
  }
  // `bazel run` sets this variable to the user's directory. The processes need it for relative
  // paths.
  if (getenv("BUILD_WORKING_DIRECTORY") != nullptr) {
    command.insert(command.end(), {"-x", "BUILD_WORKING_DIRECTORY"});
  }
  command.push_back(program);
  for (size_t i = 0; i < args.size(); ++i) {
    bool value_follows = false;
    if (IsFlag(args[i], "np", &value_follows) || IsFlag(args[i], "hosts", &value_follows)) {
      if (value_follows) ++i;
      continue;
    }
    command.push_back(args[i]);
  }
  const std::string world_setting = absl::StrCat("workers=", np);
  command.push_back("--set=" + world_setting);
  return ProcessStart{std::move(command), world_setting};
}

absl::StatusOr<ProcessEnd> RunProcess(const std::vector<std::string>& command,
                                      const std::vector<std::string>& variables) {
  sigset_t signals = RunSignals(), before;
  sigaddset(&signals, SIGCHLD);
  pthread_sigmask(SIG_BLOCK, &signals, &before);
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.death_signal = SIGINT;
  options.default_sigint = true;
  options.variables = variables;
  // SIGTERM stays blocked: a scheduler sends it to mpirun too, which would kill the workers in the
  // middle of their checkpoint.
  options.unblocked = signals;
  sigdelset(&options.unblocked, SIGTERM);
  absl::StatusOr<Subprocess> child = Subprocess::Start(command, options);
  if (!child.ok()) {
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return child.status();
  }
  int first_stop = 0;
  while (true) {
    int received = 0;
    sigwait(&signals, &received);
    if (received == SIGCHLD) {
      const std::optional<int> status = child->Poll();
      if (!status) continue;
      pthread_sigmask(SIG_SETMASK, &before, nullptr);
      ProcessEnd end{WEXITSTATUS(*status), 0, first_stop != 0};
      if (WIFSIGNALED(*status)) {
        end.signal = WTERMSIG(*status);
        end.code = 128 + end.signal;
      }
      // The processes got SIGUSR1 instead of Ctrl-C, so they cannot return its exit code
      // themselves.
      if (end.code == kResumableExitCode && first_stop == SIGINT) end.code = kCtrlCExitCode;
      return end;
    }
    if (received == SIGUSR2) {
      child->Signal(SIGUSR2);
    } else if (first_stop == 0) {
      first_stop = received;
      child->Signal(SIGUSR1);
    } else if (received == SIGINT) {
      child->Signal(SIGINT);
    }
  }
}

absl::StatusOr<int> RunProcesses(const std::vector<std::string>& command) {
  const absl::StatusOr<ProcessEnd> end = RunProcess(command);
  if (end.ok()) return end->code;
  if (absl::IsUnavailable(end.status())) return end.status();
  const std::string remedy =
      Remedy("; it comes with Open MPI (Debian: openmpi-bin)", absl::StrCat("; ", kInstallMpi)) +
      ". Backend tcp needs no MPI: --set backend.name=tcp";
  PrintAndSendError(
      absl::StrCat(end.status().message(), absl::IsNotFound(end.status()) ? remedy.c_str() : ""));
  return 1;
}

}  // namespace starling
