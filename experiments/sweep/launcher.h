// Launchers decide where the runs of a sweep run: on this machine, with mpirun, or as jobs of a
// cluster.
#ifndef EXPERIMENTS_SWEEP_LAUNCHER_H_
#define EXPERIMENTS_SWEEP_LAUNCHER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/sweep/session.h"

namespace starling {

// A plug-in that runs a sweep.
class Launcher {
 public:
  static constexpr char kKind[] = "launcher";
  struct Context {};

  virtual ~Launcher() = default;

  // Runs the sweep of `session`, which can also run all of it on this machine. Returns when the
  // sweep is over or when the session is asked to stop. An error says why this launcher cannot
  // start runs. A run that fails is no error.
  virtual absl::StatusOr<QueueEnd> Launch(SweepSession* session) = 0;

  // Whether all commands that it gives to SweepSession::Run are those of TrainCommand, with further
  // flags. The session then forks them from a process that has imported torch.
  virtual bool forks_runs() const { return false; }
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_LAUNCHER_H_
