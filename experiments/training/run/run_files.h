// The files in which a run records itself, but for its checkpoints.
#ifndef EXPERIMENTS_TRAINING_RUN_RUN_FILES_H_
#define EXPERIMENTS_TRAINING_RUN_RUN_FILES_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "experiments/monitor/monitor.h"
#include "experiments/plan/plan.h"
#include "experiments/record/metrics.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/run/resume.h"

namespace starling {

inline constexpr int64_t kTimelineBytes = 64 << 20;

// How and when a process has begun its part of a run.
struct RunOrigin {
  std::vector<std::string> command_line;
  int cores = 1;
  absl::Time start = absl::Now();
};

// Writes the files that say what is run. This happens before the first step, so that a run fails
// early if its directory cannot be written.
absl::Status BeginRecord(const Plan& plan, const RunDirectory& directory,
                         const std::optional<ResumePoint>& resume, const RunOrigin& origin);
absl::Status WriteConfig(const Plan& plan, const RunDirectory& directory);
absl::Status WriteManifest(const Plan& plan, const RunDirectory& directory,
                           const std::optional<ResumePoint>& resume, const RunOrigin& origin,
                           bool ended);

// Opens the metric sinks, each at the position that has its name, or else anew.
absl::StatusOr<std::vector<std::unique_ptr<MetricSink>>> MakeSinks(
    const Plan& plan, const std::string& directory, std::map<std::string, std::string> positions);

// Shows a page about who waits for whom, and keeps it in `directory`, which may be null.
void PublishHangReport(const std::string& page, const RunDirectory* directory, Progress* progress);

// Restores the metrics and totals of a run to what they were when its checkpoint was made.
absl::Status RestoreRecord(const Plan& plan, const ResumePoint& point, Monitor* monitor);

// Returns the end of a message about a run that has failed: from where it can go on.
std::string WayOn(const std::string& directory);
absl::Status WithWayOn(const absl::Status& reason, const std::string& directory);

// Returns what is left of `result` if the run fails.
RunResult FailedResult(const absl::Status& reason, RunResult result = {});

// Records that the run has failed. This must happen at once, because when one process dies, mpirun
// may kill the others within milliseconds.
void WriteFailure(const Plan& plan, const absl::Status& reason, const std::string& directory);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_RUN_FILES_H_
