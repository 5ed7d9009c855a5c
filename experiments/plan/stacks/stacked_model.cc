#include "experiments/plan/stacks/stacked_model.h"

#include <algorithm>

#include "absl/memory/memory.h"
#include "comm/colocation.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {

absl::StatusOr<std::unique_ptr<StackedModel>> StackedModel::Create(std::unique_ptr<Model> model,
                                                                   int workers_per_pass, DType type,
                                                                   Communicator* comm) {
  Colocation* const shared = comm->colocation();
  if (shared == nullptr) {
    return absl::FailedPreconditionError(
        "train.workers_per_pass needs all workers in one process: use backend \"threads\" or "
        "\"sim\"");
  }
  const int index = comm->rank() % workers_per_pass, first = comm->rank() - index;
  const auto make = [&] {
    return WorkerStack::Create(std::min(workers_per_pass, comm->size() - first),
                               model->layout().size, type, comm->place(), shared->pool());
  };
  ASSIGN_OR_RETURN(WorkerStack* const stack, shared->Shared<WorkerStack>(first, make));
  return absl::WrapUnique(new StackedModel(std::move(model), stack, index));
}

absl::Status StackedModel::Bind(Buffer x, Buffer g) {
  is_bound_ = x.data == this->x().data && g.data == this->g().data;
  return model_->Bind(x, g);
}

void StackedModel::Begin(const Batch& batch, uint64_t stream) {
  CHECK(is_bound_) << "a stacked model trains on the vectors of its stack";
  has_begun_ = true;
  stack_->Begin(index_, model_.get(), &batch, stream);
}

absl::StatusOr<Forwarded> StackedModel::Forward(const Batch& batch, Buffer, uint64_t stream, int) {
  if (!has_begun_) Begin(batch, stream);
  has_begun_ = false;
  return stack_->End(index_);
}

absl::StatusOr<Buffer> StackedModel::Backward(int, Buffer gradient, const BucketReady& ready) {
  CHECK(gradient.count == 0) << "a stacked model cannot scale its loss";
  for (size_t b = 0; b < layout().buckets.size(); ++b) RETURN_IF_ERROR(ready(static_cast<int>(b)));
  return Buffer();
}

}  // namespace starling
