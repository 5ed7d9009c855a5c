// The entry points of fault-tolerant `starling train`, with min_workers on backend "tcp" or with
// --site.
//
// The workers agree on their members through a store (session.h). Most methods then continue
// without a lost worker at once, and admit one that returns (live_participant.h). The others go
// back to their latest checkpoint (restarting_participant.h). No process ends because another one
// has. With min_workers a parent starts a worker again that was killed (worker_supervisor.h).
#ifndef EXPERIMENTS_FAULT_TOLERANCE_FAULT_TOLERANCE_H_
#define EXPERIMENTS_FAULT_TOLERANCE_FAULT_TOLERANCE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/launch/built_in_config.h"
#include "experiments/launch/options.h"
#include "experiments/launch/run_place.h"

namespace starling {

// If the run has min_workers and this process is not supervised yet, supervises a worker that runs
// `command_line`, and returns its exit code. Returns nothing if this process trains.
absl::StatusOr<std::optional<int>> SuperviseIfNeeded(const Deployment& deployment,
                                                     const ConfigOptions& config,
                                                     const BuiltInConfig& built_in,
                                                     const RunPlaceOptions& place,
                                                     std::vector<std::string> command_line);

// The result of a fault-tolerant run for one process.
struct ElasticOutcome {
  std::optional<RunResult> result;  // absent if this worker was not there at the end
  int exit_code = 0;                // used if `result` is absent
};

absl::StatusOr<ElasticOutcome> TrainThroughFailures(ElasticJob job);

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_FAULT_TOLERANCE_H_
