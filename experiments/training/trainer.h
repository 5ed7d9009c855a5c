// The trainer trains one worker, from the starting values to the last step.
//
// In each step it reads a batch, has the model compute the gradient (gradient/step_gradient.h) and
// hands this to the algorithm (optim/algorithm.h). Between steps it measures, evaluates and saves
// checkpoints. An algorithm that solves for layers gets their problems (layer_problems.h) in place
// of gradients. With train.sync_seconds each worker keeps its own pace (pace/own_pace.h), and what
// was between steps is between laps.
//
// The config can say that a worker leaves, returns (optim/membership.h) or pauses. To pause it
// sleeps on its clock. While a worker is away it waits for a message, which says that the step of
// its return has come, or that the run ends before. A worker that never returns ends at once. What
// one worker does for all, such as to send these messages, the first living one does.
//
// If the model is cut into stages, this worker trains one of them (pipeline/pipelined_model.h). The
// algorithm then mixes with the workers that have the same stage, as if they were all there are.
#ifndef EXPERIMENTS_TRAINING_TRAINER_H_
#define EXPERIMENTS_TRAINING_TRAINER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "comm/communicator.h"
#include "comm/sub_communicator.h"
#include "core/state.h"
#include "data/sampler.h"
#include "experiments/monitor/monitor.h"
#include "experiments/monitor/step_report.h"
#include "experiments/plan/plan.h"
#include "experiments/record/digest_trail.h"
#include "experiments/training/batch_loader.h"
#include "experiments/training/checkpoint/checkpoint.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/collectives.h"
#include "experiments/training/evaluator.h"
#include "experiments/training/features/remote_features.h"
#include "experiments/training/gradient/step_gradient.h"
#include "experiments/training/layer_problems.h"
#include "experiments/training/pace/own_pace.h"
#include "optim/take_step.h"

namespace starling {

// What the training came to. Equal on all workers that are there at the end.
struct TrainedState {
  uint64_t state_digest = 0;  // of the state of all workers
  // Absent if the run was stopped or diverged, and if there is nothing to test.
  std::optional<Evaluation> test;
  // Whether a request has stopped the training before its end.
  bool interrupted = false;
};

class Trainer {
 public:
  // Nothing is owned; all outlive the trainer. `start` is equal on all workers; by default the run
  // starts from the beginning and keeps no checkpoints.
  Trainer(const Plan* plan, Communicator* comm, Monitor* monitor, RunStart start = {});

  // Trains from the beginning, or from the checkpoint that `start` names, to the end of the plan,
  // to the target if the run stops at it, or to the step at which the monitor stops the run.
  absl::StatusOr<TrainedState> Run();

 private:
  // Those who have the same part of the model, which are all members if each has the whole.
  Collectives* replicas() { return same_stage_ == nullptr ? &collectives_ : same_stage_.get(); }

  absl::StatusOr<TrainedState> RunSteps();

  // Makes all that a worker trains with, and goes to where the run starts. Returns the first step.
  absl::StatusOr<int64_t> Start();
  absl::Status StartModel();
  absl::Status StartAlgorithm();
  absl::Status PrepareBatches();
  absl::Status PrepareMeasurements();
  absl::Status PrepareGradients();

  // Brings those together who make the first step, and loads what they have in the checkpoint.
  // Nobody waits for workers that are away from that step on, since these may have no process.
  absl::Status StartMembers();

  // Lets workers leave and return before `step`, if the config says so.
  absl::Status ChangeMembers(int64_t step);
  absl::Status ChangeMembers(const Membership& before, const Membership& after);

  // Called when this worker is away from `step` on. Waits until it returns, and returns the step of
  // its return, or -1 if the run ends before.
  absl::StatusOr<int64_t> AwaitReturn(int64_t step);

  // The first living worker tells one that waits for `return_step` whether this step comes.
  absl::Status TellAway(int worker, int64_t return_step, bool comes);

  // The same for all workers that are away: the run has ended before `step`.
  absl::Status TellAllAway(int64_t step);

  // Sleeps before `step`, if the config says that this worker does.
  void Pause(int64_t step);

  // Makes the step that follows position `step` (experiments/plan/pace/position.h), or all steps
  // until the workers meet again. Returns the position after that.
  absl::StatusOr<int64_t> Lap(int64_t step);

  absl::Status Step(const StepInfo& info);

  // Reports the last step to the monitor, unless that is done.
  absl::Status ReportLastStep();

  // Reads for the loader, which may call this on a thread of its own.
  absl::Status ReadBatch(int64_t step, int part, Batch* batch);

  // Evaluates, measures and saves a checkpoint, whichever is due after `steps_done` steps. There
  // was the same opportunity after `before` steps.
  absl::Status BetweenSteps(int64_t before, int64_t steps_done);
  absl::Status Measure(int64_t steps_done);
  absl::StatusOr<std::optional<Evaluation>> Evaluate(int64_t steps_done, Split split);
  absl::Status Save(int64_t steps_done);

  // Returns the digests of this worker's state after this step, or none if none are to be recorded
  // now. With train.sync_seconds they are recorded after every lap.
  absl::StatusOr<TensorDigests> DigestsAfter(const StepInfo& info);

  // Shows the visitor all that this worker must keep between steps.
  absl::Status VisitState(StateVisitor* visitor);

  // Both return the same on all workers: a digest of the state of all of them, and whether the loss
  // of any of them was not finite.
  absl::StatusOr<uint64_t> Digest();
  absl::StatusOr<bool> AnyDiverged();

  const Plan* plan_;
  Communicator* comm_;                           // to all workers
  std::unique_ptr<SubCommunicator> stage_comm_;  // to those with the same stage, or null
  Monitor* monitor_;
  const RunStart start_;
  WorkerParts parts_;
  Worker worker_;
  Buffer x_, g_;
  Buffer whole_x_;       // as large as the model that is evaluated: x_, unless that is another one
  bool numeric_ = true;  // false in simulations without numbers (comm/simulation.h)
  std::unique_ptr<Sampler> sampler_;
  std::unique_ptr<RemoteFeatures> remote_features_;  // null unless a batch needs those of others
  std::unique_ptr<LayerProblems> layers_;            // null unless the algorithm solves for layers
  bool takes_part_ = true;                           // false while this worker is away
  Collectives collectives_;                          // between those who are there
  std::unique_ptr<Collectives> same_stage_;          // between those with the same stage, or null
  std::unique_ptr<OwnPace> own_pace_;                // null unless train.sync_seconds is set
  std::unique_ptr<Evaluator> evaluator_;
  std::unique_ptr<Checkpointer> checkpointer_;
  double lr_ = 0;  // the optimizer's own, before the schedule

  // A step that has not been reported to the monitor. On a device each step is reported after the
  // next one has been queued: the host must wait for the card to read the loss, and the card has
  // something to do meanwhile.
  struct Unreported {
    StepInfo info;
    StepReport report;
  };
  std::optional<Unreported> unreported_;
  bool diverged_ = false;  // whether this worker has had a loss that is not finite

  // Whether the run ends here, because it has reached its target. Equal on all workers, because
  // they have evaluated the average model together.
  bool ends_at_target_;

  // Declared last, so that they are destroyed first: the loader's thread uses the members above.
  std::unique_ptr<BatchLoader> loader_;
  std::unique_ptr<StepGradient> gradient_;  // null if the algorithm solves for layers
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_TRAINER_H_
