// Does on one process's disk what the lead asks for (disk_lead.h), on a thread of its own, so that
// the worker need not wait for a checkpoint to be committed.
#ifndef EXPERIMENTS_TRAINING_DISKS_DISK_FOLLOWER_H_
#define EXPERIMENTS_TRAINING_DISKS_DISK_FOLLOWER_H_

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/processes/process_group.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/disks/disk_files.h"
#include "experiments/training/disks/disk_message.pb.h"
#include "experiments/training/disks/disk_place.h"

namespace starling {

class DiskFollower {
 public:
  // `group` must outlive this object, which finishes the requests that have come before it goes.
  // A site ends the group if the lead gives no sign of life for `patience`: the machine of a frozen
  // process still answers, and some waits for the lead have no deadline.
  DiskFollower(ProcessGroup* group, DiskPlace place, absl::Duration patience);
  ~DiskFollower();

  // These are settled once the lead's worker has started. `own_place` is empty if this process uses
  // the lead's directory, and `kept` is null unless it keeps the copy of the record on its disk.
  std::optional<DiskPlace> own_place();
  const RunDirectory* kept();

  // In a keeper, waits until the lead has sent the run's end. Returns a LostLeadError if the lead
  // goes before, or is silent for too long.
  absl::Status AwaitEnd();

 private:
  void Serve();
  absl::Status Handle(const DiskRequest& request, DiskReply* reply);
  absl::Status Consider(const DiskRequest::Propose& proposal) const;
  absl::Status Open(const DiskRequest::Open& open);
  absl::Status Change(const DiskRequest& request);

  ProcessGroup* const group_;
  const DiskPlace place_;
  const DiskFiles files_;
  const absl::Duration patience_;
  std::string word_;
  std::optional<DiskMark> mark_;

  std::mutex mutex_;  // guards all below but the thread
  std::condition_variable changed_;
  std::deque<DiskRequest> requests_;  // the first is being served
  absl::Duration silence_;  // counted in ticks, so that this process's own freeze does not count
  bool closing_ = false;
  std::optional<DiskPlace> own_place_;
  std::unique_ptr<RunDirectory> kept_;
  std::optional<absl::Status> end_;
  std::thread thread_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_DISKS_DISK_FOLLOWER_H_
