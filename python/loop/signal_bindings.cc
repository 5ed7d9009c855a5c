// The signal handler of a DataLoader's workers (starling/_base/_loader_workers.py). Python's own
// handlers cannot see who has sent a signal.
#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>

#include "python/engine/bindings.h"

namespace starling {
namespace {

volatile std::sig_atomic_t owner = 0;
volatile std::sig_atomic_t is_child_of_owner = 0;  // It is not, if a fork server has started it.

void ExitOnlyWithOwner(int number, siginfo_t* info, void* /*context*/) {
  if (number == SIGTERM && info->si_pid == owner) _exit(0);
  if (is_child_of_owner == 0) return;
  // The same signal may end the owner, whose sockets this process must then release.
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != owner) _exit(0);
}

}  // namespace

STARLING_BINDINGS(module) {
  module.def("exit_only_with", [](int pid, int signal) {
    owner = pid;
    is_child_of_owner = getppid() == pid ? 1 : 0;
    struct sigaction action = {};
    action.sa_sigaction = ExitOnlyWithOwner;
    action.sa_flags = SA_SIGINFO | SA_RESTART;
    sigaction(signal, &action, nullptr);
  });
}

}  // namespace starling
