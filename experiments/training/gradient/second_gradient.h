// Serves Worker::gradient_at: the gradient of the current step's batch at another point, as
// sharpness-aware minimization and variance reduction need it.
#ifndef EXPERIMENTS_TRAINING_GRADIENT_SECOND_GRADIENT_H_
#define EXPERIMENTS_TRAINING_GRADIENT_SECOND_GRADIENT_H_

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "experiments/plan/plan.h"
#include "experiments/training/collectives.h"
#include "experiments/training/gradient/step_gradient.h"
#include "models/model.h"

namespace starling {

// It reads the batch again and has two vectors of its own, from its first use on.
class SecondGradient {
 public:
  // Nothing is owned. `model` is bound to x and g, and is so again after each call.
  SecondGradient(const Plan* plan, Collectives* all, Model* model, Buffer x, Buffer g)
      : plan_(plan), all_(all), model_(model), x_(x), g_(g) {}

  // Says that the first gradient of `step` is complete, or with `sampled` false that it is zero.
  void Open(int64_t step, bool sampled) {
    step_ = step;
    sampled_ = sampled;
  }
  void Close() { step_ = -1; }

  absl::Status Compute(Buffer point, Buffer gradient);

 private:
  absl::Status Prepare();

  const Plan* const plan_;
  Collectives* const all_;
  Model* const model_;
  const Buffer x_, g_;
  int64_t step_ = -1;
  bool sampled_ = true;
  Buffer point_, gradient_;
  std::unique_ptr<StepGradient> passes_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_GRADIENT_SECOND_GRADIENT_H_
