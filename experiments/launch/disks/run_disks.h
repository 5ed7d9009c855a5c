// Lets a run with fixed members checkpoint and resume although its processes do not share a disk.
//
// A worker's state stays on its own disk. The process of the lowest rank on each disk (its
// "keeper") holds a copy of the run's logs, manifests and summary. Rank 0 (the "lead") sends the
// logs ahead of each manifest, so any disk with a checkpoint can host rank 0 in a resume. A keeper
// deletes old checkpoints only after rank 0 has committed the new one.
#ifndef EXPERIMENTS_LAUNCH_DISKS_RUN_DISKS_H_
#define EXPERIMENTS_LAUNCH_DISKS_RUN_DISKS_H_

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/process_group.h"
#include "experiments/launch/disks/disk_files.h"
#include "experiments/launch/disks/disk_place.h"
#include "experiments/record/checkpoints/saved_step.h"
#include "experiments/record/run_directory.h"
#include "experiments/sites/repeater.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/run/resume.h"

namespace starling {

// All processes call the functions in the order of their declarations, except those marked for the
// lead. Errors name the worker, and are DEADLINE_EXCEEDED if its heartbeats stop.
class RunDisks {
 public:
  // Finds out who shares a disk, and returns null if all do. `group` must outlive the result.
  static absl::StatusOr<std::unique_ptr<RunDisks>> Survey(const Experiment& config,
                                                          ProcessGroup* group, DiskPlace place);
  ~RunDisks();

  std::vector<int> WorkersOnOtherDisks() const;

  // In the lead: has each process check its own file. DATA_LOSS names one that is damaged.
  absl::Status Check(const CheckpointManifest& manifest);

  // Returns FAILED_PRECONDITION if the run continues in its own directory from the lead's `resume`,
  // and another disk has a checkpoint from there on that the lead does not know. The lead commits
  // first, so its directory is then stale or of another history. Nothing is written.
  absl::Status Propose(const std::optional<ResumePoint>& resume);

  // Opens the keepers' directories at that checkpoint. Fetches the logs that the lead lacks, and
  // copies frozen weights to the disks that lack them.
  absl::Status Open(const std::optional<ResumePoint>& resume);

  // On another disk than the lead's, replaces the lead's paths in `start` by this process's.
  absl::Status UseOwnPaths(RunStart* start);

  // In a keeper other than the lead: its directory, and the checkpoint that it resumes from.
  const RunDirectory* kept() const { return kept_.get(); }
  const std::optional<ResumePoint>& resumed() const { return resumed_; }

  // In the lead: installs `committed` unless it is null, and sends the new bytes of the logs and
  // then the manifest. It does not block, and a keeper that cannot write aborts the process group.
  absl::Status Commit(const SavedStep* committed);

  // Completes the last checkpoint, the logs and the lead's summary on each disk.
  absl::Status End(RunStatus status, const std::string& summary);

 private:
  using Notes = std::vector<DiskNote>;  // by process

  RunDisks(const Experiment& config, ProcessGroup* group, DiskPlace place);
  bool leads() const { return me_ == 0; }
  bool keeps() const { return keeper_of_[me_] == me_; }
  std::vector<int> Peers() const;

  absl::Duration Watch();
  void Hear(int from, const std::string& bytes);
  absl::Status Keep(const DiskNote& note) const;
  absl::StatusOr<Notes> Gather(DiskNote own, const absl::Status& status = absl::OkStatus());
  absl::StatusOr<Notes> Agree(DiskNote own, const absl::Status& status = absl::OkStatus());
  absl::Status FirstError(const Notes& notes) const;
  std::vector<int> Keepers(const Notes& notes, bool failed) const;

  absl::Status FindKeepers();
  absl::Status CheckTogether(const DiskNote& order);
  absl::Status Consider(const DiskNote& proposal) const;
  absl::Status OpenOwn(const DiskNote& order, const std::optional<SavedStep>& saved);
  absl::Status Copy(const DiskFile& file, int from, const std::vector<int>& to);
  absl::Status Spread(const DiskFile& file, uint64_t checksum);

  ProcessGroup* const group_;
  const DiskPlace place_;
  const DiskFiles files_;
  const int me_, keep_;
  const absl::Duration patience_;
  std::vector<int> keeper_of_;  // by process
  std::unique_ptr<RunDirectory> kept_;
  std::optional<ResumePoint> resumed_;
  std::vector<LogCopy> copies_;  // in the lead, of the keepers' logs

  std::mutex mutex_;                     // guards what follows
  std::vector<absl::Duration> silence_;  // by process; this process's own freeze does not count
  absl::Status gone_, unwritten_;
  std::optional<Repeater> watch_;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_DISKS_RUN_DISKS_H_
