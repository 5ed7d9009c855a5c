// A worker's model whose passes are computed together with those of others (worker_stack.h).
#ifndef EXPERIMENTS_PLAN_STACKS_STACKED_MODEL_H_
#define EXPERIMENTS_PLAN_STACKS_STACKED_MODEL_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "experiments/plan/stacks/worker_stack.h"
#include "models/model.h"
#include "models/model_wrapper.h"

namespace starling {

// Forward makes both passes, so the loss cannot be scaled, and Backward only reports the buckets.
class StackedModel final : public ModelWrapper {
 public:
  // The workers from k * `workers_per_pass` on share stack k. Returns FAILED_PRECONDITION if the
  // backend has its workers in several processes.
  static absl::StatusOr<std::unique_ptr<StackedModel>> Create(std::unique_ptr<Model> model,
                                                              int workers_per_pass, DType type,
                                                              Communicator* comm);

  // It trains only while it is bound to these. They live as long as the communicator.
  Buffer x() const { return stack_->x(index_); }
  Buffer g() const { return stack_->g(index_); }

  // Lets the passes begin, so that simulated time can pass until the Forward that ends them.
  void Begin(const Batch& batch, uint64_t stream);

  absl::Status Bind(Buffer x, Buffer g) override;
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override;
  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override;

 private:
  StackedModel(std::unique_ptr<Model> model, WorkerStack* stack, int index)
      : ModelWrapper(std::move(model)), stack_(stack), index_(index) {}

  WorkerStack* const stack_;
  const int index_;
  bool is_bound_ = false, has_begun_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_STACKS_STACKED_MODEL_H_
