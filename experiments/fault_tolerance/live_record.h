// Replication of a run's record (metrics, logs and checkpoint manifests) among its members.
//
// One member is the coordinator until it fails. After each change and around each checkpoint,
// Collect gathers what it lacks, and ReplicateSnapshot distributes its monitor, the new lines of
// its logs and the checkpoint's manifest. That is atomic, so it also commits the checkpoint. Any
// member with the latest snapshot can take over as coordinator.
//
// Each site writes the snapshot to its own directory. In a shared one only the coordinator writes.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_LIVE_RECORD_H_
#define EXPERIMENTS_FAULT_TOLERANCE_LIVE_RECORD_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/fault_tolerance/live_monitor.h"
#include "experiments/fault_tolerance/run_notes.pb.h"
#include "experiments/launch/disks/disk_files.h"
#include "experiments/record/era_log.h"
#include "experiments/training/collectives.h"

namespace starling {

// One member's replica of the run's metrics, logs and checkpoint manifests.
class LiveRecord {
 public:
  // `resume` is the checkpoint that the run starts from, or for a worker that joins its own latest.
  LiveRecord(const ElasticJob* job, LiveMonitor* monitor, std::optional<ResumePoint> resume,
             RunOrigin origin);

  // One of the two is called first. A worker that joins knows the run's history by then.
  absl::Status Start(bool coordinates, const std::vector<std::string>& notes);
  absl::Status Join(std::vector<std::string> accepted);

  // Notes a change that the members have applied. `is_recorded` says that it is the last of the
  // plan's faults, and `leavers` have asked to go before it.
  void Note(const Faults::Change& change, bool starts_run, bool is_recorded,
            const std::set<int>& leavers);

  // All members call these after `step` steps. They return UNAVAILABLE in all if a change has to be
  // applied first, and `awaits_change` then says so.
  absl::Status Collect(int64_t step, RecordHello own, Collectives* all);
  absl::Status ReplicateSnapshot(int64_t step, RecordSnapshot* snapshot, Collectives* all);
  bool awaits_change() const { return awaits_change_; }

  void Propose(const SavedStep& saved) { proposed_ = saved; }  // for the next snapshot

  // What has stopped a member, by the last Collect.
  const absl::Status& failure() const { return failure_; }

  const RunDirectory* directory() const {
    return directory_.get();
  }  // null unless this one writes there
  const std::vector<EraRecord>& eras() const { return eras_; }
  const std::optional<ResumePoint>& resume() const { return resume_; }

 private:
  // An applied membership change that no snapshot contains yet.
  struct Unlogged {
    Faults::Change change;
    bool starts_run = false;
    int index = -1;  // in the plan's faults
    std::set<int> leavers;
  };

  absl::Status OpenDirectory();
  absl::Status TakeOver();
  absl::Status Log(const Unlogged& unlogged);
  absl::Status ApplySnapshot(const RecordSnapshot& snapshot);

  const ElasticJob& job_;
  Plan* const plan_;
  const std::string path_;
  const DiskFiles files_;
  const bool keeps_copy_;
  LiveMonitor* const monitor_;
  std::optional<ResumePoint> resume_;
  const RunOrigin origin_;
  std::unique_ptr<RunDirectory> directory_;
  std::unique_ptr<TraceFile> timeline_;

  // As of the last snapshot.
  int64_t serial_ = 0;
  std::map<std::string, std::string> positions_;
  LogCopy logs_;
  std::vector<EraRecord> eras_;
  std::optional<SavedStep> committed_;

  std::vector<Unlogged> unlogged_;
  size_t logged_ = 0;  // of these, by the coordinator
  std::vector<RecordHello> hellos_;
  int coordinator_ = 0;  // its position among the members
  std::optional<SavedStep> proposed_;
  absl::Status failure_;
  bool awaits_change_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_LIVE_RECORD_H_
