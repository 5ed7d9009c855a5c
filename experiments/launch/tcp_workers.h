// The workers of a run with backend "tcp". Each is a process, and they find each other in the run's
// directory, which all their machines share, or with --site at the addresses of the sites.
//
// With min_workers the run survives the loss of workers. The others then end their processes, meet
// again and go on from the newest checkpoint. What happened is written into the run's config as
// `faults { leave { ... } }`, so that every backend can repeat the run.
#ifndef EXPERIMENTS_LAUNCH_TCP_WORKERS_H_
#define EXPERIMENTS_LAUNCH_TCP_WORKERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/notification.h"
#include "comm/faults.pb.h"
#include "comm/processes/gathering.h"
#include "comm/processes/meeting.h"
#include "experiments/launch/site_entry.h"
#include "experiments/plan/plan.h"
#include "experiments/record/directory_store.h"
#include "experiments/record/run_store.h"
#include "experiments/training/run/resume.h"

namespace starling {

class TcpWorkers {
 public:
  // Waits until the workers of the run have come together, and this one is among them. Errors:
  //   UNAVAILABLE           too few workers come
  //   CANCELLED             the run ends without this one
  //   ABORTED               the era could not be recorded, so the workers must meet again
  //   FAILED_PRECONDITION   this worker does not fit the others, or the run's checkpoint or
  //                         history; nothing has been written then
  // All others are those of the run's files.
  static absl::StatusOr<std::unique_ptr<TcpWorkers>> Meet(const Plan& plan, int worker,
                                                          const std::string& run_directory,
                                                          Accept accept);

  // Who takes part, for the backend.
  Gathering* gathering() { return &gathering_; }

  // Returns whether this worker leads the others.
  bool leads() const { return gathering_.workers[0] == worker_; }

  // Returns the faults of the run, which say who takes part from here on.
  const Faults& faults() const { return faults_; }

  // Returns what the lead should tell the user: who was lost, and who goes on from where.
  const std::string& news() const { return news_; }

  // With min_workers: the run's store, and in the lead the head with which this era began.
  RunStore* store();
  RunHead* head() { return &head_; }

  // Ceases to listen for workers. A run that survives no losses calls this when all are connected.
  void EndMeeting() { meeting_.reset(); }

  // In the lead, calls `returned` once if a worker that was lost wants to be let in again. Null
  // ends that.
  void WatchForReturns(std::function<void()> returned);

  ~TcpWorkers() { WatchForReturns(nullptr); }

 private:
  TcpWorkers(int worker, std::string run_directory)
      : worker_(worker), run_directory_(std::move(run_directory)), directory_(run_directory_) {}

  // Returns the head without waiting for a network, and an empty one without min_workers.
  std::shared_ptr<const RunHead> Latest();

  absl::Status Enter(const Plan& plan, Accept accept);
  absl::Status CheckExperiment(const RunHead& head, const Plan& plan, Accept accept) const;
  absl::Status Gather(const Plan& plan);
  bool IsOver();

  // In the lead, records the era and returns its faults as text.
  absl::StatusOr<std::string> BeginEra(const Experiment& config, int64_t step,
                                       const std::vector<int>& members);

  const int worker_;
  const std::string run_directory_;
  DirectoryStore directory_;
  std::unique_ptr<SiteEntry> site_;  // with --site and min_workers
  bool survives_ = false;
  RunHead head_;
  std::shared_ptr<const RunHead> seen_ = std::make_shared<const RunHead>();  // in the directory
  std::string earlier_end_;  // A finished run may be resumed for more steps.
  std::string news_;
  std::unique_ptr<Meeting> meeting_;
  Gathering gathering_;
  Faults faults_;
  std::unique_ptr<absl::Notification> end_of_watch_;
  std::thread watch_;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_TCP_WORKERS_H_
