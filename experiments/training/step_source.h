// What feeds the algorithm in each step: the gradient of a batch (gradient/step_gradient.h), or the
// least squares problem of a layer (layer_problems.h).
#ifndef EXPERIMENTS_TRAINING_STEP_SOURCE_H_
#define EXPERIMENTS_TRAINING_STEP_SOURCE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/state.h"
#include "optim/take_step.h"
#include "optim/worker.h"

namespace starling {

class StepSource {
 public:
  virtual ~StepSource() = default;

  // Adds the services that the algorithm asks for by itself, before its engine starts.
  virtual void Serve(Worker* /*worker*/) {}

  // Does the work between Engine::BeginStep and EndStep. Steps come one after the other.
  virtual absl::Status Compute(int64_t step, HandOverBucket hand_over) = 0;

  // Takes its place for a worker that is not sampled: the gradient is zero, and has no targets.
  virtual absl::Status SitOut(int64_t /*step*/, HandOverBucket /*hand_over*/) {
    return absl::UnimplementedError("no worker can sit out a step of this algorithm");
  }

  // The mean loss of a step that has ended, and how many targets it is the mean of. Loss waits for
  // the GPU.
  virtual int64_t Targets(int64_t step) const = 0;
  virtual absl::StatusOr<double> Loss(int64_t step) const = 0;

  // The error after which the worker still finished its step, or OK (gradient/rescue.h).
  virtual absl::Status failure() const { return absl::OkStatus(); }

  // Waits for its own exchanges, and shows the state that it keeps between steps.
  virtual absl::Status Quiesce() { return absl::OkStatus(); }
  virtual absl::Status VisitState(StateVisitor* /*visitor*/) { return absl::OkStatus(); }
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_STEP_SOURCE_H_
