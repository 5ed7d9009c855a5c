// Which examples are evaluated, by whom, and how many at a time.
#ifndef EXPERIMENTS_TRAINING_MEASURE_EVALUATION_BATCHES_H_
#define EXPERIMENTS_TRAINING_MEASURE_EVALUATION_BATCHES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/types/span.h"
#include "data/dataset.h"

namespace starling {

struct EvaluationBatches {
  // train.eval_batch_size. Without it a batch is a micro-batch of training, which is known to fit
  // into memory, and larger only while its inputs and logits take at most kSmallBytes. It is never
  // larger than with 0: 250 examples, 2,048 tokens, or 10,000 nodes of a graph.
  std::optional<int64_t> size = 0;

  int64_t training_examples = 0, training_tokens = 0;  // of a micro-batch; one of them is 0

  // Whether a user's code makes the examples or the model. Their size then says nothing about that
  // of the activations, so no batch exceeds a micro-batch.
  bool users_own = false;

  static constexpr int64_t kSmallBytes = 4 << 20;

  // Without `size`, examples that turn out to take more than this are evaluated in smaller batches.
  static constexpr int64_t kMostBytes = 64 << 20;

  // Returns how many of the first of `examples` form the next batch.
  int64_t SizeOfNext(const Dataset& dataset, Split split, absl::Span<const int64_t> examples) const;

  // Returns share number `worker` of `examples`. It consists of whole batches, so each example is
  // evaluated in the same company as by a worker that takes them all.
  absl::Span<const int64_t> ShareOf(const Dataset& dataset, Split split,
                                    absl::Span<const int64_t> examples, int64_t worker,
                                    int64_t workers) const;
};

// Returns the ids of share number `worker` of a split of `size` examples.
std::vector<int64_t> ShareOfSplit(int64_t size, int64_t worker, int64_t workers);

// On what the workers' own models are evaluated.
struct WorkerSample {
  std::vector<int64_t> workers;   // by their positions among all
  std::vector<int64_t> examples;  // the same for each of them
};

// Returns all workers and all `size` examples.
WorkerSample WholeSample(int64_t size, int64_t workers);

// Returns a sample with which the workers together evaluate about twice the split, or 2,048
// examples if that is more. Each gets at least 256 examples, or all, so of many workers only some
// are chosen. Choices are random within equal strata, and the same in every evaluation of a run.
WorkerSample BudgetedSample(int64_t size, int64_t workers, uint64_t seed);

// Estimates a worker's result on the whole split from `own` on a sample, with the averaged model as
// a control variate: that has `on_sample` on the same examples, and `on_split` on all. A worker
// that scores like the average gets `on_split`. The correction fades linearly towards 0 and `most`,
// so results stay in their range.
double WithoutSamplingError(double own, double on_sample, double on_split, double most);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_EVALUATION_BATCHES_H_
