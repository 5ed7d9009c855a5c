// Recovery without restart: the other workers keep training while one fails or joins.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_LIVE_PARTICIPANT_H_
#define EXPERIMENTS_FAULT_TOLERANCE_LIVE_PARTICIPANT_H_

#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/fault_tolerance/live_monitor.h"
#include "experiments/fault_tolerance/live_record.h"
#include "experiments/fault_tolerance/session.h"
#include "experiments/training/run/run.h"

namespace starling {

// The Participant that joins a run with live membership, trains, and records the result. Run
// returns an error if this worker is dropped. MembershipSession::MayTryAgain tells that from a
// failure.
class LiveParticipant final : public Participant {
 public:
  // Neither is owned.
  LiveParticipant(const ElasticJob* job, MembershipSession* session)
      : Participant(job->plan(), nullptr, job->options), job_(*job), session_(session) {}

 private:
  absl::Status Connect() override;
  absl::Status Agree() override;
  absl::StatusOr<TrainedState> Train(Communicator* comm) override;
  absl::Status Commit(const SavedStep& saved) override;
  absl::StatusOr<RunResult> End(absl::Status status, RunResult result) override;

  const ElasticJob& job_;
  MembershipSession* const session_;
  int64_t entry_ = 0;                        // the log entry that admitted this worker
  std::optional<std::vector<int>> writers_;  // as for LiveTrainer
  LiveMonitor* live_monitor_ = nullptr;
  std::optional<LiveRecord> record_;
  std::optional<RunEnd> end_;
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_LIVE_PARTICIPANT_H_
