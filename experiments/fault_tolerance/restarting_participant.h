// A process's part in a run whose method cannot change its members in mid-step. The workers that
// the store names form a fixed group, which trains from the furthest checkpoint that they can load.
// When one is lost or returns, all end their part and begin another, in the same process. The run's
// config gets that as faults.leave.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_RESTARTING_PARTICIPANT_H_
#define EXPERIMENTS_FAULT_TOLERANCE_RESTARTING_PARTICIPANT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/gathering.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/fault_tolerance/session.h"
#include "experiments/launch/group_participant.h"

namespace starling {

// Run returns an error, or a result that `goes_on`, if another part is to follow.
class RestartingParticipant final : public GroupParticipant {
 public:
  // Neither is owned.
  RestartingParticipant(const ElasticJob* job, MembershipSession* session);

  bool Survives(const absl::Status& status) const override;

 private:
  absl::Status Connect() override;
  absl::StatusOr<TrainedState> Train(Communicator* comm) override;
  absl::Status Commit(const SavedStep& saved) override;
  absl::StatusOr<RunResult> End(absl::Status status, RunResult result) override;

  absl::Status ChooseCheckpoint();
  absl::Status OpenChannel();
  absl::Status GoToCheckpoint(ProcessGroup* group);

  const ElasticJob& job_;
  MembershipSession* const session_;
  int64_t entry_ = 0;
  WorkerNote::Checkpoint checkpoint_;
  Gathering gathering_;
  RunPlace place_;
  std::string news_;
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_RESTARTING_PARTICIPANT_H_
