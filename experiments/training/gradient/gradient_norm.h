// The norm of the training loss's gradient at the averaged model, which convergence theorems bound.
#ifndef EXPERIMENTS_TRAINING_GRADIENT_GRADIENT_NORM_H_
#define EXPERIMENTS_TRAINING_GRADIENT_GRADIENT_NORM_H_

#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "experiments/plan/plan.h"
#include "experiments/training/collectives.h"
#include "models/model.h"

namespace starling {

// All members call it with the same `average`, and divide train.gradient_norm_examples among them.
// The examples and their random streams are the same in every call. The model keeps its state, and
// must be bound again afterwards.
absl::StatusOr<double> GradientNorm(const Plan& plan, Collectives* replicas, Model* model,
                                    Buffer average);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_GRADIENT_GRADIENT_NORM_H_
