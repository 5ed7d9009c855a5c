// The trainer trains one worker, from the starting values to the last step.
//
// It chooses its modes once, at the start: which part of the model the worker has (worker_model.h),
// what feeds the algorithm (step_source.h) and which steps make a lap (pace/pace.h). Then it steps
// the worker's engine (optim/engine.h). Between laps it measures, evaluates, saves checkpoints and
// lets workers leave or return (attendance.h).
#ifndef EXPERIMENTS_TRAINING_TRAINER_H_
#define EXPERIMENTS_TRAINING_TRAINER_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/state.h"
#include "experiments/monitor/monitor.h"
#include "experiments/monitor/overhead_meter.h"
#include "experiments/monitor/step_report.h"
#include "experiments/plan/plan.h"
#include "experiments/record/digest_trail.h"
#include "experiments/training/attendance.h"
#include "experiments/training/checkpoint/checkpoint.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/collectives.h"
#include "experiments/training/evaluator.h"
#include "experiments/training/gradient/second_gradient.h"
#include "experiments/training/idle_client.h"
#include "experiments/training/measure/average_model.h"
#include "experiments/training/pace/pace.h"
#include "experiments/training/round_statistics.h"
#include "experiments/training/step_source.h"
#include "experiments/training/worker_model.h"
#include "optim/engine.h"

namespace starling {

// What the training came to. Equal on all workers that are there at the end.
struct TrainedState {
  uint64_t state_digest = 0;  // of the state of all workers
  // Absent if the run was stopped or diverged, and if there is nothing to test.
  std::optional<Evaluation> test;
  // Whether a request has stopped the training before its end.
  bool interrupted = false;

  void AddTo(RunResult* result) const {
    result->goes_on = result->goes_on && interrupted;
    result->state_digest = state_digest;
    result->evaluated = test.has_value();
    result->test = test.value_or(Evaluation());
  }
};

class Trainer {
 public:
  // Nothing is owned; all outlive the trainer. `start` is equal on all workers; by default the run
  // starts from the beginning and keeps no checkpoints.
  Trainer(const Plan* plan, Communicator* comm, Monitor* monitor, RunStart start = {},
          CommitStep commit = nullptr);

  virtual ~Trainer() = default;

  // Trains from the beginning, or from the checkpoint that `start` names, to the end of the plan,
  // to the target if the run stops at it, or to the step at which the monitor stops the run.
  absl::StatusOr<TrainedState> Run();

 protected:
  virtual absl::StatusOr<TrainedState> RunSteps();

  // Trains from `step` on. Returns the step before which the run ends, or `until` if this worker is
  // about to make that one, or -1 if it has left for good.
  absl::StatusOr<int64_t> Steps(int64_t step, int64_t until = INT64_MAX);
  absl::StatusOr<int64_t> Lap(int64_t step);  // returns the step that follows
  absl::StatusOr<TrainedState> Conclude(int64_t step);

  // A trainer whose members change in mid-step (history/elastic_trainer.h) adds to the parts.
  virtual void Equip(Engine::Parts*) {}
  virtual void Annotate(CheckpointManifest*) {}
  virtual bool Reports() const { return collectives_.leads(); }  // measurements to the monitor

  // Make all that a worker trains with, and go to where the run starts.
  absl::Status Build();
  absl::Status Join();
  absl::StatusOr<std::unique_ptr<StepSource>> MakeStepSource();
  absl::StatusOr<std::unique_ptr<AverageModel>> MakeAverage();

  // Sleeps on the worker's clock before `step`, if the config says that this worker does.
  void Pause(int64_t step);

  // With `idle_`: makes a step if this worker is sampled, and otherwise waits until it is needed.
  absl::StatusOr<int64_t> LapOrSleep(int64_t step);
  absl::Status CatchUp(int64_t steps_done);  // IdleClient::CatchUp

  absl::Status Step(const StepInfo& info);
  absl::Status FeedEngine(int64_t step, HandOverBucket hand_over);

  void Log(absl::string_view name, double value);  // Worker::log

  // Reports the last step to the monitor, unless that is done.
  absl::Status ReportLastStep();

  // Evaluate or measure, and save a checkpoint, if that is due after `steps_done` steps. There was
  // the same opportunity after `before` steps. Both are 0 before the first step.
  absl::Status Examine(int64_t before, int64_t steps_done);
  absl::Status SaveIfDue(int64_t before, int64_t steps_done);
  absl::Status Measure(int64_t steps_done, bool exact);

  // With `continues`, the workers go on from the average afterwards.
  absl::StatusOr<std::optional<Evaluation>> Evaluate(int64_t steps_done, Split split,
                                                     bool continues = false);
  virtual absl::Status Save(int64_t steps_done, Checkpointer::When when);

  // Returns the digests of this worker's state after this step, or none if none are to be recorded
  // now. With train.sync_seconds they are recorded after every lap.
  absl::StatusOr<TensorDigests> DigestsAfter(const StepInfo& info);

  // Shows the visitor all that this worker must keep between steps.
  absl::Status VisitState(StateVisitor* visitor);

  // Returns the digests of that state and of the frozen weights.
  absl::StatusOr<DigestVisitor> OwnDigests();

  // Both return the same on all workers: a digest of the state of all of them, and whether the loss
  // of any of them was not finite.
  absl::StatusOr<uint64_t> Digest();
  absl::StatusOr<bool> AnyDiverged();

  const Plan* const plan_;
  Communicator* const comm_;  // to all workers
  Monitor* const monitor_;
  const RunStart start_;
  const CommitStep commit_;
  const bool numeric_;               // false in simulations without numbers (comm/simulation.h)
  Collectives collectives_;          // between those who are there
  Collectives* in_steps_ = nullptr;  // takes its place within a step
  OverheadMeter meter_;

  // Each of these uses the ones above it.
  WorkerModel model_;
  std::unique_ptr<Pace> pace_;
  std::unique_ptr<StepSource> source_;
  std::unique_ptr<SecondGradient> second_gradient_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<RoundStatistics> statistics_;
  std::unique_ptr<IdleClient> idle_;  // null if every worker makes every step
  std::unique_ptr<AverageModel> average_;
  std::unique_ptr<Evaluator> evaluator_;
  std::unique_ptr<Checkpointer> checkpointer_;
  std::unique_ptr<Attendance> attendance_;

  // A step that has not been reported to the monitor. On a device each step is reported after the
  // next one has been queued: the host must wait for the card to read the loss, and the card has
  // something to do meanwhile.
  struct Unreported {
    StepInfo info;
    StepReport report;
  };
  std::optional<Unreported> unreported_;
  LoggedSums logged_;      // since the last step ended
  double first_loss_ = 0;  // the size of the first that was not 0, which gives the task's scale
  bool diverged_ = false;  // whether this worker has had a loss that is not finite

  // Whether the run ends here, because it has reached its target. Equal on all workers, because
  // they have evaluated the average model together.
  bool ends_at_target_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_TRAINER_H_
