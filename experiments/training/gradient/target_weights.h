// Weights gradients by the targets that they are means of. Then the gradient of a step is the mean
// over all targets of its batch, however the batch is cut into micro-batches:
//
//   g = sum_k n_k g_k / sum_k n_k
//
// where n_k is the number of targets of micro-batch k. Some algorithms give all workers the mean of
// their gradients (AlgorithmFacts::equals_mean_gradient). For these the gradient of worker i is
// also multiplied by N_i / mean(N), where N_i is the number of its targets in this step. So the
// plain mean, which the algorithm computes, is the mean over all targets of all workers. This is
// done after clipping, so that the largest norm means the same for a worker with few targets.
//
// Where the numbers of targets are equal, every weight is exactly 1, and bits are those of plain
// means.
#ifndef EXPERIMENTS_TRAINING_GRADIENT_TARGET_WEIGHTS_H_
#define EXPERIMENTS_TRAINING_GRADIENT_TARGET_WEIGHTS_H_

#include "absl/status/status.h"
#include "core/buffer.h"
#include "experiments/training/collectives.h"

namespace starling {

class TargetWeights {
 public:
  // `workers` are those whose gradients are averaged. It is not owned. It is null if workers do not
  // average gradients, or if all of them always have equally many targets. If only some of
  // them are `sampled` in each step, the mean is over so many.
  explicit TargetWeights(Collectives* workers = nullptr, int sampled = 0)
      : workers_(workers), sampled_(sampled) {}

  void BeginStep();

  // Counts the targets of the next micro-batch, each with its class weight if the loss has such.
  // This must happen before its gradient is used.
  void Add(double targets);

  // How many targets the last micro-batch has, or -1 before the first one of a step.
  double last() const { return last_; }

  // The weight of the last micro-batch's gradient in the sum over all of them.
  double WeightInSum() const;

  // By what this sum is multiplied to become the mean over all targets.
  double FactorOfSum() const;

  // Multiplies `gradient`, which is one bucket of the step's, by what this worker counts among
  // `workers`. Called when all micro-batches have been counted. In the first call of a step the
  // workers tell each other their numbers of targets. Errors are those of Collectives::Sum.
  absl::Status WeighWorker(Buffer gradient);

 private:
  Collectives* workers_;
  int64_t sampled_;
  // The targets of the first micro-batch that has any, of the last one (-1 before the first) and of
  // all.
  double first_ = 0, last_ = -1, all_ = 0;
  double share_ = -1;  // N_i / mean(N), or -1 before the workers have told each other
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_GRADIENT_TARGET_WEIGHTS_H_
