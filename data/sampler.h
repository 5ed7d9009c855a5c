// A sampler decides which examples a worker reads in which step. Its answers depend only on the
// assignment, the seed, the worker and the step, so a resumed run continues with the right
// examples. ExampleSampler makes batches of equally many examples, TokenSampler (token_sampler.h)
// batches of about equally many tokens.
#ifndef DATA_SAMPLER_H_
#define DATA_SAMPLER_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "data/partition.h"

namespace starling {

class Sampler {
 public:
  virtual ~Sampler() = default;

  // Returns the ids that this worker reads in `step` >= 0. They are valid until the next call.
  virtual absl::Span<const int64_t> Next(int64_t step) = 0;

  virtual int64_t steps_per_epoch() const = 0;
};

// Makes batches of equally many examples.
//
// With a shared assignment, all examples are shuffled once per epoch, in the same way on all
// workers. Global batch t of an epoch is the t-th slice of this order, and worker r reads slice r
// of that batch. So a global batch holds the same examples for every number of workers. Examples at
// the end that do not fill a global batch are dropped, and they are others in every epoch.
//
// Otherwise worker r reads its own examples again and again, in a new order each time, however many
// examples the others have.
//
// Going forward costs one shuffle per epoch or pass, O(examples in it). Asking for any other step
// costs at most one shuffle more. With a shared assignment the workers of a process share the order
// of an epoch, so only the first that needs it shuffles. The random streams are (seed, kSampling,
// 0, epoch) for shared assignments and (seed, kSampling, worker, pass) for others.
class ExampleSampler final : public Sampler {
 public:
  // `assignment` is not owned. It is for `examples` examples and `workers` workers. A worker reads
  // local_batch_size > 0 examples in each step. With a shared assignment, `examples` must fill at
  // least one global batch. CHECK-fails otherwise, because configs are checked before.
  ExampleSampler(const Assignment* assignment, int64_t examples, int worker, int workers,
                 int64_t local_batch_size, uint64_t seed);

  // Returns local_batch_size ids.
  absl::Span<const int64_t> Next(int64_t step) override;

  // Returns the number of examples divided by the global batch size, rounded down, but at least 1.
  int64_t steps_per_epoch() const override { return steps_per_epoch_; }

 private:
  // Sets order_ to the order of this epoch or pass, unless it already is.
  void Shuffle(int64_t epoch);

  const Assignment* assignment_;
  int64_t examples_;
  int worker_, workers_;
  int64_t local_batch_size_;
  uint64_t seed_;
  int64_t steps_per_epoch_;
  int64_t epoch_ = -1;  // whose order order_ is
  std::shared_ptr<const std::vector<int64_t>> order_;
  std::vector<int64_t> batch_;
};

// Reads a stream in order (DataSpec::is_stream). Global batch t is the t-th slice of the stream,
// and worker r reads slice r of that batch.
class StreamSampler final : public Sampler {
 public:
  StreamSampler(int worker, int workers, int64_t local_batch_size, int64_t steps_per_epoch)
      : worker_(worker),
        workers_(workers),
        steps_per_epoch_(steps_per_epoch),
        batch_(local_batch_size) {}

  absl::Span<const int64_t> Next(int64_t step) override;
  int64_t steps_per_epoch() const override { return steps_per_epoch_; }

 private:
  int worker_, workers_;
  int64_t steps_per_epoch_;
  std::vector<int64_t> batch_;
};

}  // namespace starling

#endif  // DATA_SAMPLER_H_
