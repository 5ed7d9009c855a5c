// Keeps a worker alive in a run that survives the loss of workers (min_workers).
//
// Every worker of such a run has a parent process, which starts it again when it was killed or has
// crashed. Since the parents go on, no launcher sees a death, and none ends the run.
#ifndef EXPERIMENTS_LAUNCH_KEEP_WORKER_H_
#define EXPERIMENTS_LAUNCH_KEEP_WORKER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/record/run_store.h"

namespace starling {

// With this exit code a worker asks its parent to start it again, because others were lost or have
// come back and all must meet. It is EX_PROTOCOL of the system's header sysexits.h.
inline constexpr int kNextEraExitCode = 76;

// With this one it asks the same, but lets the others go on without it first, because one of them
// cannot reach it. It is EX_UNAVAILABLE of sysexits.h.
inline constexpr int kLeftOutExitCode = 69;

// The environment variable that holds a worker's number. Its parent does not have it.
inline constexpr char kWorkerVariable[] = "STARLING_WORKER";

// Returns the file whose lock KeepWorker holds, so that only one process keeps a worker.
std::string WorkerLockFile(const std::string& run_directory, int worker);

// Runs `command` as `worker` until it ends for good, and returns its exit code. The worker is
// started again at once when it was lost or when it asks for that.
//
// A worker that is lost again before it has taken part in another checkpoint could hold up the
// others, and so could one that others cannot reach. It is then started again only after they have
// made 1, 2, 4, ... further checkpoints without it, or after some seconds if they need it. After
// twelve starts without any new checkpoint in the run, the run has failed, and the result is an
// error that says so. `store` tells how the run gets on; null stands for the run directory.
absl::StatusOr<int> KeepWorker(int worker, const std::string& run_directory,
                               std::vector<std::string> command, RunStore* store = nullptr);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_KEEP_WORKER_H_
