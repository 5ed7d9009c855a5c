// The training loop for a run whose members can change at any step without a restart.
//
// A collective operation between two steps fails in all members if one fails meanwhile. None can
// have passed that step, so they apply the change there and repeat the operation.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_LIVE_TRAINER_H_
#define EXPERIMENTS_FAULT_TOLERANCE_LIVE_TRAINER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/fault_tolerance/live_monitor.h"
#include "experiments/fault_tolerance/live_record.h"
#include "experiments/fault_tolerance/session.h"
#include "experiments/training/history/elastic_trainer.h"

namespace starling {

// A trainer that applies and records membership changes between its steps.
class LiveTrainer final : public ElasticTrainer {
 public:
  // Nothing is owned. `writers` are those of the checkpoint that this worker continues from, or all
  // at step 0. They are absent if it joins.
  LiveTrainer(const ElasticJob* job, MembershipSession* session, Communicator* comm,
              LiveMonitor* monitor, LiveRecord* record, RunStart start, CommitStep commit,
              std::optional<std::vector<int>> writers);

  // How the run has ended, as the coordinator has told it. Absent if this worker has left alone.
  const std::optional<RunEnd>& end() const { return end_; }

 private:
  absl::StatusOr<TrainedState> RunSteps() override;
  absl::Status Save(int64_t step, Checkpointer::When when) override;
  absl::Status VisitRun(StateVisitor* visitor) override;
  void Annotate(CheckpointManifest* manifest) override;
  bool Reports() const override { return true; }

  absl::Status NoteChange(bool joins);

  // Does what is due after `step` steps. Returns a state if this worker's part ends there.
  absl::StatusOr<std::optional<TrainedState>> AfterAction(int64_t step, bool has_changed);
  absl::StatusOr<TrainedState> Finish(int64_t step);
  absl::Status Collect(int64_t step);
  absl::Status ReplicateSnapshot(int64_t step, RecordSnapshot snapshot = {});

  const ElasticJob& job_;
  MembershipAgent* const agent_;
  LiveMonitor* const live_monitor_;
  LiveRecord* const record_;
  bool has_state_;
  RunSoFar run_;
  std::set<int> leavers_;
  int64_t saved_step_;
  std::optional<RunEnd> end_;
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_LIVE_TRAINER_H_
