// Recovery by checkpoint and restart, for methods that cannot change members in mid-step. The
// admitted workers form a fixed group, which trains from the latest checkpoint that they can load.
// When one fails or returns, all restart within their processes. The run's config records that as
// faults.leave.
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

// The Participant that trains in a fixed group until the membership changes. Run returns an error,
// or a result with `goes_on`, if a restart must follow.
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
