// Keeps a worker alive in a run that survives the loss of workers (min_workers).
//
// Every worker of such a run has a parent process, which starts it again when it was killed or has
// crashed. Since the parents go on, no launcher sees a death, and none ends the run.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_
#define EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace starling {

// The environment variable that holds a worker's number. Its parent does not have it.
inline constexpr char kWorkerVariable[] = "STARLING_WORKER";

// Returns the file whose lock SuperviseWorker holds, so that only one process keeps a worker.
std::string WorkerLockFile(const std::string& run_directory, int worker);

// Runs `command` as `worker` until it exits, and returns its exit code. A worker that is lost again
// before it has taken part in a checkpoint is started after a pause that grows to 2 s, since each
// return holds up the others. After twelve starts without any new checkpoint in the run directory,
// the result is an error that says so.
absl::StatusOr<int> SuperviseWorker(int worker, const std::string& run_directory,
                                    const std::vector<std::string>& command);

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_WORKER_SUPERVISOR_H_
