// What a run with live members and its replay have in common: a trainer that applies changes
// through an ElasticWorker, and hands its own state to workers that join.
#ifndef EXPERIMENTS_TRAINING_HISTORY_ELASTIC_TRAINER_H_
#define EXPERIMENTS_TRAINING_HISTORY_ELASTIC_TRAINER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/members.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/training/trainer.h"
#include "optim/elastic_worker.h"

namespace starling {

// A checkpoint may follow changes at its own step. So beside the positions of the metric sinks, its
// manifest has one in the history.
inline constexpr char kHistoryPosition[] = "faults.change";

// Returns what keeps the members of a run from changing in mid-step, or "".
std::string ObstacleToLiveMembers(const Plan& plan);

// Returns how many of `faults.change` had been applied when a checkpoint was made.
int ChangesAppliedIn(const CheckpointManifest& manifest, const Faults& faults);

// Returns the workers that have a file in a checkpoint.
std::vector<int> WritersOf(const CheckpointManifest& manifest);

class ElasticTrainer : public Trainer {
 protected:
  // `comm` is a MemberCommunicator of `members`.
  ElasticTrainer(const Plan* plan, Communicator* comm, Members* members, Monitor* monitor,
                 RunStart start, CommitStep commit);

  // Tells the engine who took part until now, before it loads a checkpoint.
  absl::Status RestoreMembers(const std::vector<int>& workers, bool have_changed);

  void AssumeMembers(const std::vector<int>& workers);  // which the engine knows already

  // As in ElasticWorker. A worker that joins gets a later `step`.
  absl::StatusOr<StepAction> RunNextAction(int64_t* step, bool may_step);

  // Evaluates, measures and saves what is due after `step` steps, and has not been done.
  absl::Status CatchUpOnDuties(int64_t step);

  void Annotate(CheckpointManifest* manifest) override;

  // Shows what else a worker that joins takes over.
  virtual absl::Status VisitRun(StateVisitor*) { return absl::OkStatus(); }

  // Equal in all members.
  struct Agenda {
    int64_t examined = 0, saved = 0;  // the steps after which these duties were last considered
    int64_t applied = 0;              // of faults.change
  };
  Agenda agenda_;
  Members* const members_;
  ElasticWorker elastic_;

 private:
  // An object of its own, because a trainer has a Save too.
  struct Loop final : ElasticWorker::Loop {
    explicit Loop(ElasticTrainer* owner) : trainer(owner) {}
    absl::StatusOr<Engine*> GetEngine(bool anew) override;
    absl::StatusOr<JoinState> Describe() override;
    absl::Status Save(Part part, StateVisitor* writer) override;
    absl::Status Load(Part part, StateVisitor* reader) override;

    ElasticTrainer* const trainer;
  };

  void Equip(Engine::Parts* parts) override;
  absl::Status VisitPart(bool frozen, StateVisitor* visitor);

  Loop loop_{this};
  Collectives target_counts_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_HISTORY_ELASTIC_TRAINER_H_
