// One worker's engine, as a training loop in Python steps it (starling/_loop/_optimizer.py).
//
// No step is told of a next one. So parameters are sent when a step begins, and the user may change
// them until then.
#ifndef PYTHON_LOOP_LOOP_WORKER_H_
#define PYTHON_LOOP_LOOP_WORKER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "core/state.h"
#include "optim/engine.h"
#include "optim/stream_control.h"
#include "python/loop/loop_members.h"
#include "python/loop/loop_optimizer.h"
#include "python/loop/loop_plan.h"
#include "python/loop/splitting_communicator.h"
#include "python/loop/torch_communicator.h"

namespace starling {

// Owns one process's engine, optimizer and communicator, and exposes the phases of a step.
class LoopWorker {
 public:
  // The worker's connections to other workers and among its own processes.
  struct Peers {
    // One of these two carries the messages. Without either, the worker makes only LocalSteps,
    // and the vectors of its algorithm are virtual. `members` is not owned.
    std::unique_ptr<TorchTransport> transport;
    LoopMembers* members = nullptr;

    std::function<absl::Status(double* squares, double* tokens)> sum_over_shards;  // as in Worker
    IntraWorkerReplicas replicas;
  };

  // `x` and `g` are the caller's, and have the plan's layout, type and place.
  static absl::StatusOr<std::unique_ptr<LoopWorker>> Start(
      const std::shared_ptr<const LoopPlan>& plan, int rank, void* x, void* g, Peers peers,
      InnerStep inner);

  // Takes the learning rates by group, for the step that has begun or else the next one.
  // INVALID_ARGUMENT changes nothing.
  absl::Status SetLrs(std::vector<double> lrs);

  // Takes StepInfo::tokens in the same way, for this step and the following ones.
  void SetTokens(double tokens);

  // With LoopPlan::tunes_interval, replaces mixing.every_steps and the delay from the next step on.
  // The other arguments are as in OverlapControl.
  void SetInterval(int64_t interval, int64_t delay, bool applies_mean, int64_t trained_steps);

  // Each turn of a timetable counts as a mixing.
  bool MixesIn(int64_t step) const;

  // Returns the begin and the end of the elements that the mixing in `step` uses. For a
  // StreamControl, `step` must be the next one.
  std::pair<int64_t, int64_t> FragmentIn(int64_t step) const;

  // Returns the algorithm as one, or null.
  StreamControl* stream_control() const { return stream_control_; }

  // Returns those of all rows, for an optimizer of Starling's (optim/row_squares.h).
  absl::StatusOr<std::vector<float>> RowSquares() const;

  absl::Status BeginStep();
  absl::Status BucketReady(int bucket) { return engine_->BucketReady(bucket); }
  absl::Status EndStep();

  // Updates x by g, if the plan defers that. Until then the step may be made again.
  absl::Status DeferredUpdate();

  // Makes a whole step of the optimizer alone, and leaves the algorithm's state as it is.
  absl::Status LocalStep();
  absl::Status RestartOptimizer();

  // These may also be called after BeginStep, before the first bucket. What that has started is in
  // the state in which `starling train` leaves an exchange that it starts a step ahead.
  absl::Status Quiesce() { return engine_->algorithm()->Quiesce(); }
  absl::Status VisitState(StateVisitor* visitor);  // all but x

  // Replaces x by this worker's numerator of the average, and returns its weight.
  absl::StatusOr<double> EstimateInPlace();

  int64_t bytes_sent() const { return comm_->bytes_sent(Traffic::kTraining); }
  Engine* engine() const { return engine_.get(); }
  std::vector<double> buffer_weights() const;  // as BufferWeights gives them
  const AverageOutcome& outcome() const { return outcome_; }
  const std::map<std::string, double>& logged() const { return logged_; }  // the latest values
  bool mixes() const { return mixes_; }  // in the step that has begun last

  double lr() const { return lr_; }  // that the algorithm is told
  int64_t steps() const { return steps_; }
  void SkipSteps(int64_t count) { steps_ += count; }  // that do not mix, or a DeferredUpdate

 private:
  explicit LoopWorker(std::shared_ptr<const LoopPlan> plan) : plan_(std::move(plan)) {}

  double lr_max() const;

  const std::shared_ptr<const LoopPlan> plan_;
  std::unique_ptr<TorchTransport> transport_;
  std::unique_ptr<Communicator> comm_;
  std::unique_ptr<Communicator> splitter_;  // in front of `comm_`, or null
  Buffer x_;
  Buffer g_;
  AverageOutcome outcome_;
  std::map<std::string, double> logged_;
  std::unique_ptr<Engine> engine_;
  LoopOptimizer* optimizer_ = nullptr;       // the engine's
  StreamControl* stream_control_ = nullptr;  // the same

  int64_t steps_ = 0;
  int64_t interval_ = 0;  // 0: the plan's
  bool mixes_ = false;
  std::optional<double> tokens_;
  double lr_ = 0;
  double earlier_lr_max_ = 0;  // of the steps that have ended
};

}  // namespace starling

#endif  // PYTHON_LOOP_LOOP_WORKER_H_
