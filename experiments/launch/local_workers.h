// Starts a process per worker on this machine, without MPI. Backend tcp needs no more of a launcher
// than that, because its workers find each other in the run directory.
#ifndef EXPERIMENTS_LAUNCH_LOCAL_WORKERS_H_
#define EXPERIMENTS_LAUNCH_LOCAL_WORKERS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace starling {

// Runs `command` in `workers` processes, each with STARLING_RANK and STARLING_WORLD_SIZE. Returns 0
// if all succeed, and otherwise the exit code of the first failure, with 128 + N for signal N.
// Returns UNAVAILABLE if a process cannot be started.
//
// Signals reach the workers as for RunProcess (launch.h). After a failure the others have
// `patience` to report it and end. Then they get SIGTERM, and after twice that time again SIGKILL.
// No worker outlives this process.
absl::StatusOr<int> RunLocalWorkers(int workers, const std::vector<std::string>& command,
                                    absl::Duration patience = absl::Seconds(5));

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_LOCAL_WORKERS_H_
