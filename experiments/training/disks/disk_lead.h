// Lets a run checkpoint and resume although its processes do not share a disk.
//
// A worker's state stays on its own disk. The lowest process on each disk is its keeper, and has a
// copy of the run's record: logs, manifests and summary. The lead sends the logs before it commits
// a checkpoint, so any writer of that checkpoint can lead later. Keepers prune only once they have
// heard of the commit. Others answer through a DiskFollower.
#ifndef EXPERIMENTS_TRAINING_DISKS_DISK_LEAD_H_
#define EXPERIMENTS_TRAINING_DISKS_DISK_LEAD_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/processes/process_group.h"
#include "experiments/record/checkpoints/saved_step.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/disks/disk_copier.h"
#include "experiments/training/disks/disk_link.h"
#include "experiments/training/disks/disk_place.h"

namespace starling {

// The functions are called in the order in which they stand here, by one thread at a time. Their
// errors name the worker, and are DEADLINE_EXCEEDED if it has been silent for `patience`.
class DiskLead {
 public:
  // `group` must outlive this object.
  DiskLead(ProcessGroup* group, DiskPlace place, absl::Duration patience);

  // Finds out who shares a disk. If all see the lead's directory, what follows does nothing.
  absl::Status Survey();
  bool has_other_disks() const { return place_.are_sites || !keeper_of_.empty(); }
  std::vector<int> WorkersOnOtherDisks() const;

  // Has each process check its own file. DATA_LOSS names one that is missing or damaged.
  absl::Status Check(const CheckpointManifest& manifest);

  // Returns FAILED_PRECONDITION if the run continues in its own directory from `resumed`, which may
  // be null, and another disk has a checkpoint from there on that the lead does not know. The lead
  // commits first, so its directory is then stale or of another history. Nothing is written.
  absl::Status Propose(const CheckpointManifest* resumed);

  // Opens the other run directories at the checkpoint `resumed`, which may be null. Fetches the
  // logs if the lead was away, and brings frozen weights to the disks that lack them.
  absl::Status Open(const CheckpointManifest* resumed);

  // Makes the logs on all disks equal to the lead's. Only new bytes travel.
  absl::Status SendLogs() { return copier_.SendLogs(); }

  // Tells the keepers that the checkpoint counts, and does not wait for them.
  void Announce(const SavedStep& saved, int keep);

  // Completes the last checkpoint, the logs and the summary on each disk. The run has ended
  // whatever happens here, so failures are warnings.
  void End(RunStatus status, const std::string& summary);

 private:
  ProcessGroup* const group_;
  const DiskPlace place_;
  std::map<int, int> keeper_of_;  // by process, for those who do not see the lead's directory
  DiskLink link_;
  DiskCopier copier_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_DISKS_DISK_LEAD_H_
