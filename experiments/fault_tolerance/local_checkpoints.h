// Finds and validates the checkpoints with which a worker can join a fault-tolerant run.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_LOCAL_CHECKPOINTS_H_
#define EXPERIMENTS_FAULT_TOLERANCE_LOCAL_CHECKPOINTS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

// The result of scanning a worker's run directory for checkpoints.
struct LocalCheckpoints {
  // The checkpoints that this worker can resume from, the latest first. A site checks its own
  // files. In a shared directory all workers check all files, and take the latest checkpoint only,
  // which may be without this worker.
  std::vector<CheckpointManifest> usable;

  int64_t latest_step = -1;        // including unusable checkpoints
  absl::Status damage;             // the error of the latest skipped checkpoint
  std::vector<std::string> notes;  // messages about skipped checkpoints

  // The steps of the damaged checkpoints that are later than all usable ones.
  std::vector<int64_t> damaged_steps;
};

// Returns FAILED_PRECONDITION if they are of another experiment. It writes nothing.
absl::StatusOr<LocalCheckpoints> FindLocalCheckpoints(const ElasticJob& job);

// Returns whether the run's checkpoints have changed since the scan `own`, so that it must be
// repeated. `steps` are those on disk now, the latest first. Damaged ones may be gone: in a shared
// directory, the coordinator sets them aside while the other workers are still starting.
bool IsScanOutdated(const LocalCheckpoints& own, const std::vector<int64_t>& steps);

// Returns the faults of `config` with the history that has led to `manifest`, which may be null.
Faults HistoryUpTo(const CheckpointManifest* manifest, const Experiment& config);

// Returns whether a run with the history `faults` has passed through the checkpoint.
bool IsInHistory(const CheckpointManifest& manifest, const Faults& faults);

// A site that has left without the others' agreement notes that before it saves `step`.
absl::Status NoteSavingAlone(const std::string& directory, int64_t step);
bool WasSavedAlone(const std::string& directory, const CheckpointManifest& manifest);

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_LOCAL_CHECKPOINTS_H_
