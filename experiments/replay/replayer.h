// Trains a recorded run again, whole or in part.
#ifndef EXPERIMENTS_REPLAY_REPLAYER_H_
#define EXPERIMENTS_REPLAY_REPLAYER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/launch/built_in_config.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/options.h"
#include "experiments/monitor/monitor.h"
#include "experiments/replay/recorded_run.h"

namespace starling {

struct ReplayOptions {
  // What the replay writes down.
  enum class Purpose {
    kRepeat,  // everything that the run has recorded, so that both can be compared
    kTrail,   // only the digests of every step
    kState,   // only a checkpoint after the last step
  };
  Purpose purpose = Purpose::kRepeat;
  std::string directory;  // where the replay writes; it must be empty or not exist
  int64_t from_step = 0;  // begins at the run's newest checkpoint that is not after this step
  int64_t until_step = INT64_MAX;  // ends after this step, or after as many steps as the run made
  std::vector<std::string> set;    // changes of the config, "path=value"
  WorkerOptions workers;           // how many processes and cores the replay gets
  std::vector<std::string> command_line;  // what the user typed, for the replay's own record
};

struct Replayed {
  int64_t first_step = 0;  // how many steps had been made where the replay began
  std::string backend;
  bool deterministic =
      true;  // whether timing can change no bit, neither in the run nor in the replay
  bool has_validation = true;  // whether the data set has validation examples
  RunResult result;            // complete only in the process that leads
};

// Return what training needs to repeat the run: its config, as if it were built into the program,
// and the arguments that change it. These are `set` and, where no launcher such as mpirun has
// started this process, threads in place of MPI. A run of backend "tcp" is repeated with either.
BuiltInConfig ConfigOf(const RecordedRun& run);
ConfigOptions ConfigOptionsOf(const RecordedRun& run, const std::vector<std::string>& set,
                              const WorkerOptions& workers);

// Checks that the replay reads the same data and files as the run. FAILED_PRECONDITION names what
// has changed, and both fingerprints.
absl::Status CheckData(const RecordedRun& run, const Jobs& jobs);

// Trains the run again and returns what came out, which the caller compares. If a launcher has
// started several processes, all of them must call this. Errors are those of PlanJobs, CheckData
// and RunTraining.
absl::StatusOr<Replayed> Replay(const RecordedRun& run, const ReplayOptions& options);

}  // namespace starling

#endif  // EXPERIMENTS_REPLAY_REPLAYER_H_
