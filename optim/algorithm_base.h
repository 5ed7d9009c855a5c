// What most algorithms share. They keep one vector x per worker, whose plain mean is the average
// model, use the worker's optimizer, and have no state of their own. An algorithm derives from this
// class and overrides what is different. Its own Start and OnStepBegin must call those of this
// class.
#ifndef OPTIM_ALGORITHM_BASE_H_
#define OPTIM_ALGORITHM_BASE_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/ops/ops.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/algorithm.h"

namespace starling {

class AlgorithmBase : public Algorithm {
 public:
  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    worker_ = worker;
    x_ = x;
    g_ = g;
    return worker.optimizer->Start(*worker.layout, x.type, x.place);
  }

  absl::Status OnStepBegin(const StepInfo&) override {
    worker_.optimizer->BeginStep();
    return absl::OkStatus();
  }

  absl::Status Quiesce() override { return absl::OkStatus(); }

  absl::Status Estimate(Buffer numerator, double* weight) override {
    ops::Copy(x_, numerator);
    *weight = 1;
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 protected:
  const Worker& worker() const { return worker_; }
  int buckets() const { return static_cast<int>(worker_.layout->buckets.size()); }
  Buffer x(int bucket) const { return Part(x_, bucket); }
  Buffer g(int bucket) const { return Part(g_, bucket); }

  // Returns the elements of `bucket` in `whole`, a buffer in parameter layout.
  Buffer Part(Buffer whole, int bucket) const {
    const Range& range = worker_.layout->buckets[bucket];
    return whole.Slice(range.offset, range.count);
  }

  // Returns the arguments for the optimizer's update of one bucket by its gradient. The caller may
  // add sources to mix, and where to copy the result.
  UpdateArgs UpdateOf(const StepInfo& info, int bucket) const {
    UpdateArgs update;
    update.offset = worker_.layout->buckets[bucket].offset;
    update.x = x(bucket);
    update.gradient = g(bucket);
    update.lr = info.lr;
    update.idle = !info.sampled;
    return update;
  }

  // Updates all buckets by the mean gradient, which `await_mean` leaves in g(bucket). With clipping
  // the first update waits for the last bucket (AlgorithmFacts::takes_mean_clipping).
  absl::Status UpdateByMeanGradient(const StepInfo& info,
                                    absl::FunctionRef<absl::Status(int bucket)> await_mean) {
    const bool clips = worker_.clip_mean_gradient != nullptr;
    if (clips) {
      for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(await_mean(b));
      RETURN_IF_ERROR(worker_.clip_mean_gradient(info.step));
    }
    for (int b = 0; b < buckets(); ++b) {
      if (!clips) RETURN_IF_ERROR(await_mean(b));
      UpdateArgs update = UpdateOf(info, b);
      update.idle = false;  // The mean is that of the sampled workers.
      RETURN_IF_ERROR(worker_.optimizer->Update(update));
    }
    return absl::OkStatus();
  }

 private:
  Worker worker_;
  Buffer x_, g_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHM_BASE_H_
