// The supervisor that restarts a crashed worker in a run with min_workers.
//
// It is the worker's parent process. Because it stays alive, the launcher sees no failure and does
// not end the run.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_
#define EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace starling {

// The environment variable that holds a worker's number. Its parent does not have it.
inline constexpr char kWorkerVariable[] = "STARLING_WORKER";

// Returns the lock file that ensures that a worker has only one supervisor.
std::string WorkerLockFile(const std::string& run_directory, int worker);

// Runs `command` as `worker` until it exits, and returns its exit code. A worker that is lost again
// before it has taken part in a checkpoint is started after a pause that grows to 2 s, since each
// return holds up the others. After twelve starts without any new checkpoint in the run directory,
// the result is an error that says so.
absl::StatusOr<int> SuperviseWorker(int worker, const std::string& run_directory,
                                    const std::vector<std::string>& command);

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_
