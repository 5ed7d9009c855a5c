// Computes the gradient of a worker's batch in each step, and hands it over bucket by bucket.
//
// The model makes half passes (cluster/pipeline/half_passes.h), forward and backward in turn, for
// one micro-batch after the other. Their gradients are summed. What is handed over is final:
// weighed by targets, freed from the loss scale and clipped. So algorithms need not know of any of
// this.
//
// If the worker has one stage of a pipeline, several passes may be under way. With
// pipeline.flush_every_steps greater than 1 they belong to several steps. Then the model computes
// with copies of the parameters, which the optimizer changes meanwhile: the backward pass of a
// batch uses the parameters that its forward pass had. In step j of the window that begins at a
// flush,
//
//   stage s of S computes its gradient at the parameters after max(0, j - (S - 1 - s)) updates
//
// if there is one micro-batch per step. Source of such delayed updates: Ravnest (arXiv 2401.01728).
#ifndef EXPERIMENTS_TRAINING_GRADIENT_STEP_GRADIENT_H_
#define EXPERIMENTS_TRAINING_GRADIENT_STEP_GRADIENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/pipeline/half_passes.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/device/deferred_number.h"
#include "core/ops/norm_clip.h"
#include "core/state.h"
#include "experiments/plan/plan.h"
#include "experiments/training/batch_loader.h"
#include "experiments/training/collectives.h"
#include "experiments/training/gradient/loss_scale.h"
#include "experiments/training/gradient/rescue.h"
#include "experiments/training/gradient/target_weights.h"
#include "experiments/training/step_source.h"
#include "models/model.h"

namespace starling {

class StepGradient final : public StepSource {
 public:
  // What it works with. It owns nothing but the loader.
  struct Parts {
    const Plan* plan = nullptr;
    Communicator* comm = nullptr;      // to all workers
    Collectives* averaging = nullptr;  // those among whom it is weighed by targets, or null
    Model* model = nullptr;            // bound to x and g
    Buffer x, g;
    std::unique_ptr<BatchLoader> loader;  // null if nothing is read
    std::function<void()> stop;           // see Rescue
  };
  static absl::StatusOr<std::unique_ptr<StepGradient>> Create(Parts parts);

  // Computes the gradient of `step` into g and hands over its buckets, as the engine takes them.
  // Steps come one after the other.
  absl::Status Compute(int64_t step, HandOverBucket hand_over) override;
  absl::Status SitOut(int64_t step, HandOverBucket hand_over) override;

  // The mean loss of a step over its targets, and how many these are. There are none if this worker
  // has a stage that is not the last one. A user's loss may weigh its targets, and they are then
  // counted in small fractions. Loss waits for the device. Both may be asked until two
  // further steps have been computed.
  int64_t Targets(int64_t step) const override;
  absl::StatusOr<double> Loss(int64_t step) const override;

  // The error after which the worker went on to the end of the step, or OK (Rescue).
  absl::Status failure() const override { return rescue_.failure(); }

  // Waits until no exchange of its own is under way any more, and shows the state that it keeps
  // between steps.
  absl::Status Quiesce() override;
  absl::Status VisitState(StateVisitor* visitor) override;

 private:
  explicit StepGradient(Parts parts);

  // The mean loss of a micro-batch and how many targets it is the mean of.
  struct MicroBatchLoss {
    DeferredNumber mean;
    double targets = 0;
  };

  void BeginWork(int64_t step);
  absl::Status EndStep(int64_t step);
  absl::Status Forward(const HalfPass& half);
  absl::Status Backward(const HalfPass& half, HandOverBucket hand_over);

  // Only the last stage sees what a user's own loss is the mean of, and it tells the others.
  absl::Status BeginTellingTargets(const HalfPass& half);
  absl::Status AwaitTargets(size_t place);

  // Makes the summed gradient of a bucket final, except for clipping of the whole gradient.
  void Complete(int bucket);
  absl::Status SumOverStages(int64_t step);  // the gradients of tensors that several stages have
  absl::Status ClipAll(int64_t step);
  absl::Status WeighAndHandOver(int bucket, HandOverBucket hand_over);
  Buffer GradientOf(int bucket) const;
  double WeightOf(int64_t step) const;
  std::vector<MicroBatchLoss>& LossesOf(int64_t step) { return losses_[step % losses_.size()]; }
  const std::vector<MicroBatchLoss>& LossesOf(int64_t step) const {
    return losses_[step % losses_.size()];
  }

  const Parts parts_;
  const Train& train_;
  const Layout& layout_;
  const absl::Duration deadline_;
  const int micro_batches_;
  const bool numeric_;  // false in simulations without numbers (comm/simulation.h)
  const bool weighs_targets_;
  const StagePlace place_;
  PipelineWork work_;
  std::vector<HalfPass> half_passes_;           // of work_
  size_t next_ = 0;                             // the half pass that comes next
  int64_t first_step_ = 0;                      // of the work
  std::vector<Arena> stash_;                    // parameters of the passes under way, by place
  std::vector<double> targets_;                 // of the same passes
  std::vector<std::unique_ptr<Work>> telling_;  // these targets, or null
  int own_buckets_ = 0;  // the first ones, of which no other stage has a part

  Batch nothing_;     // stands for every micro-batch if nothing is read
  Buffer micro_sum_;  // the sum of the gradients of all micro-batches but the last
  TargetWeights target_weights_;
  std::unique_ptr<LossScale> loss_scale_;              // null unless train.autocast is F16
  std::vector<std::unique_ptr<ops::NormClip>> clips_;  // one per bucket, one for all, or none
  Rescue rescue_;
  // Those of the last steps, because a step may begin before an earlier one is reported.
  std::vector<std::vector<MicroBatchLoss>> losses_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_GRADIENT_STEP_GRADIENT_H_
