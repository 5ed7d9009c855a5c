// One process's part in keeping a run on several disks: a DiskLead, a DiskFollower, or nothing if
// there is only one process, which is no site, or the caller knows that all share a directory.
#ifndef EXPERIMENTS_TRAINING_RUN_RUN_DISKS_H_
#define EXPERIMENTS_TRAINING_RUN_RUN_DISKS_H_

#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "comm/processes/process_group.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/disks/disk_follower.h"
#include "experiments/training/disks/disk_lead.h"
#include "experiments/training/disks/disk_place.h"
#include "experiments/training/run/resume.h"

namespace starling {

// All processes make the same calls. What is meant for the other role does nothing.
class RunDisks {
 public:
  // `group` may be null, and must outlive this object.
  RunDisks(const Experiment& config, ProcessGroup* group, const std::optional<DiskPlace>& place);

  // In the lead, as in DiskLead. `several` is null unless there are other disks.
  absl::Status Survey() { return lead_ ? lead_->Survey() : absl::OkStatus(); }
  DiskLead* several() { return lead_ && lead_->has_other_disks() ? &*lead_ : nullptr; }
  absl::Status Propose(const std::optional<ResumePoint>& resume);
  absl::Status Open(const std::optional<ResumePoint>& resume);
  absl::Status SendLogs();
  void End(RunStatus status, const std::string& summary);

  void Announce(const SavedStep& saved);

  // In a follower on another disk, replaces the lead's paths in `start` by its own.
  absl::Status UseOwnPaths(RunStart* start);

  // After that, in the keeper of a disk: its run directory, and the checkpoint that it resumes
  // from.
  const RunDirectory* kept() { return follower_ ? follower_->kept() : nullptr; }
  const std::optional<ResumePoint>& resumed() const { return resumed_; }
  absl::Status AwaitEnd();

 private:
  const int keep_;
  std::optional<DiskLead> lead_;
  std::optional<DiskFollower> follower_;
  std::optional<ResumePoint> resumed_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_RUN_DISKS_H_
