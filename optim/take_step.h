// One step of training, as an algorithm sees it, for tests that start an algorithm by hand. All
// others step an engine (engine.h).
#ifndef OPTIM_TAKE_STEP_H_
#define OPTIM_TAKE_STEP_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "core/status.h"
#include "optim/algorithm.h"

namespace starling {

// Hands the gradient of one bucket to the algorithm. The gradient must be final: summed over
// micro-batches, scaled and clipped.
using HandOverBucket = absl::FunctionRef<absl::Status(int bucket)>;

// Takes the step that `info` describes. `compute_gradient` fills the gradient vector that the
// algorithm was started with, and hands over each bucket once, in order, as soon as it is final.
// Afterwards the parameters are what the next step starts from.
inline absl::Status TakeStep(
    Algorithm* algorithm, const StepInfo& info,
    absl::FunctionRef<absl::Status(HandOverBucket hand_over)> compute_gradient) {
  RETURN_IF_ERROR(algorithm->OnStepBegin(info));
  RETURN_IF_ERROR(
      compute_gradient([&](int bucket) { return algorithm->OnBucketReady(info, bucket); }));
  return algorithm->OnStepEnd(info);
}

}  // namespace starling

#endif  // OPTIM_TAKE_STEP_H_
