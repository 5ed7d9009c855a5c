// Tells how this process was started and which of a run's processes speaks to the user, and starts
// the processes of a run.
#ifndef EXPERIMENTS_LAUNCH_LAUNCH_H_
#define EXPERIMENTS_LAUNCH_LAUNCH_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/launch_environment.h"

namespace starling {

// Returns what launched this process, as comm/processes/launch_environment.h describes it. The
// environment is read only once. The result is INVALID_ARGUMENT if its variables contradict each
// other.
const absl::StatusOr<LaunchEnvironment>& Launch();

// Replaces that, before any thread starts, for a process that has its rank from --site.
inline constexpr char kSiteLauncher[] = "--site";
void SetLaunch(const LaunchEnvironment& launch);

// Returns whether this process is the lead, which speaks to the user for the whole run. The lead is
// the first process that a launcher has started, or the only process of the run. SetLead changes
// that for a run that has lost its first process.
bool IsLead();
void SetLead(bool leads);

// Returns whether this process should print errors: the lead, and the first process of each machine
// where machines are started one by one, each with its own terminal.
bool HasListener();

// Prints an error for the user, unless it is the same as the last one, and returns the exit code.
// That is 2 if the user has made a mistake, and 1 if the machine fails. Of several processes only
// those with a listener print. If the lead is lost (comm/processes/lost_lead.h), the others print.
// This function is thread-safe.
int Complain(const absl::Status& status);

// Returns the path of this program's file, with which it can be started again. The path is not
// /proc/self/exe, because a child process would take that for its own file.
std::string ProgramFile();

// Returns the name of the mpirun that can start this program. The one that is called mpirun may be
// that of MPICH, or of a conda environment, which cannot.
std::string MpirunProgram();

struct ProcessStart {
  std::vector<std::string> command;
  std::string world_setting;  // such as "workers=4"; the command has it, too, as --set
};

// Returns the command with which mpirun starts `np` processes of `program` with `args`. `hosts`
// names machines and their slots, such as "a:2,b:2", and is empty for this machine. If `np` is 0,
// every slot gets a process. The command leaves the flags --np and --hosts out of `args`. The
// result is INVALID_ARGUMENT if the request makes no sense.
absl::StatusOr<ProcessStart> MpirunCommand(int np, const std::string& hosts,
                                           const std::string& program,
                                           const std::vector<std::string>& args);

// The exit code of a run that a scheduler's signal has stopped, and that `train --resume` can go on
// with. It is EX_TEMPFAIL of the system's header sysexits.h.
inline constexpr int kResumableExitCode = 75;
inline constexpr int kCtrlCExitCode = 130;  // the code that shells give a program after Ctrl-C

// How a program has ended.
struct ProcessEnd {
  int code = 0;          // its exit code, or 128 + the signal that has ended it
  int signal = 0;        // the signal that has ended it, or 0
  bool stopped = false;  // whether this process was asked to stop meanwhile
};

// Runs `command` and returns how it has ended, or why it cannot be started. Signals that this
// process gets meanwhile reach the run. After the first one that asks it to stop (interrupt.h)
// all workers finish their step. They are told with SIGUSR1, which mpirun passes on, because after
// a SIGTERM mpirun would kill them within a second. A Ctrl-C after that ends the run at once.
// SIGUSR2 is passed on as it is. `variables` are as in SubprocessOptions.
absl::StatusOr<ProcessEnd> RunProcess(const std::vector<std::string>& command,
                                      const std::vector<std::string>& variables = {});

// Does the same with a command that MpirunCommand has made, and returns the exit code.
absl::StatusOr<int> RunProcesses(const std::vector<std::string>& command);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_LAUNCH_H_
