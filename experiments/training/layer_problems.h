// The least squares problems of a model's layers, over all training examples of one worker. An
// algorithm that solves for layers gets them as Worker::layer, in place of gradients.
//
// Where a worker owns examples, these are its own. With a shared assignment worker r of n has the
// examples r, r + n, r + 2n, ... All layers of a run see the same examples, also if the data set
// changes them by chance (augmentation).
#ifndef EXPERIMENTS_TRAINING_LAYER_PROBLEMS_H_
#define EXPERIMENTS_TRAINING_LAYER_PROBLEMS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/least_squares.h"
#include "data/dataset.h"
#include "experiments/plan/plan.h"
#include "experiments/training/step_source.h"
#include "models/model.h"

namespace starling {

class LayerProblems final : public StepSource {
 public:
  // Nothing is owned, and all of it outlives this object. `model` is that of comm's worker, and is
  // bound to `x` on the host.
  LayerProblems(const Plan* plan, Communicator* comm, Model* model, Buffer x);

  void Serve(Worker* worker) override;

  // The algorithm asks for its problem by itself.
  absl::Status Compute(int64_t, HandOverBucket) override { return absl::OkStatus(); }

  // All of this worker's examples, and their mean cost for the layer that was made last.
  int64_t Targets(int64_t) const override { return examples(); }
  absl::StatusOr<double> Loss(int64_t step) const override;

 private:
  // Makes the problem of layer number `layer`, where the layers below have the parameters that are
  // bound to the model. It is valid until the next call. Errors are those of the data and the
  // model.
  absl::StatusOr<LeastSquares*> Make(int64_t layer);

  // Returns how many training examples this worker has.
  int64_t examples() const { return static_cast<int64_t>(own_.size()); }

  const Plan* const plan_;
  Communicator* const comm_;
  Model* const model_;
  const Buffer x_;
  std::vector<int64_t> own_;  // the ids of this worker's examples
  Batch batch_;
  std::unique_ptr<LeastSquares> problem_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_LAYER_PROBLEMS_H_
