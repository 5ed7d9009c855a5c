// Clips the mean gradient of all workers, as DistributedDataParallel with clip_grad_norm_ does:
//
//   g <- g min(1, max_norm / |g|)          g = 1/n sum_j g_j
//
// PyTorch divides by |g| + 1e-6. All workers have the same g, so this takes no message, except one
// small all-reduce among the stages of a pipeline.
#ifndef OPTIM_MEAN_CLIPPING_H_
#define OPTIM_MEAN_CLIPPING_H_

#include <cstdint>
#include <functional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "optim/algorithm.h"
#include "optim/worker.h"

namespace starling {

struct MeanClipping {
  double max_norm = 0;  // with 0 nothing is clipped

  // If the worker has one stage of a pipeline: the ranks that have the stages of its replica, first
  // stage first, and the communicator in which they have these ranks. It is not owned.
  std::vector<int> stages = {};
  Communicator* world = nullptr;
};

// Returns Worker::clip_mean_gradient for the gradients `g`, which is empty if nothing is clipped.
// INVALID_ARGUMENT says why this worker or its algorithm cannot clip so.
absl::StatusOr<std::function<absl::Status(int64_t step)>> MakeMeanClipper(
    const MeanClipping& clipping, const Worker& worker, const AlgorithmFacts& facts, Buffer g);

}  // namespace starling

#endif  // OPTIM_MEAN_CLIPPING_H_
