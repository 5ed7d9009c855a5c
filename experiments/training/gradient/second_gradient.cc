#include "experiments/training/gradient/second_gradient.h"

#include <utility>

#include "core/ops/ops.h"
#include "core/status.h"
#include "experiments/training/training_batches.h"
#include "optim/item_visitor.h"

namespace starling {

absl::Status SecondGradient::Prepare() {
  StepGradient::Parts parts;
  parts.plan = plan_;
  parts.comm = all_->comm();
  parts.model = model_;
  ASSIGN_OR_RETURN(point_, parts.comm->Allocate(x_.count, x_.type));
  ASSIGN_OR_RETURN(gradient_, parts.comm->Allocate(x_.count, x_.type));
  parts.x = point_;
  parts.g = gradient_;
  // Nothing is read ahead, because the next step may need no second gradient.
  ASSIGN_OR_RETURN(parts.loader, LoadTrainingBatches(plan_, all_, /*steps=*/0));
  ASSIGN_OR_RETURN(passes_, StepGradient::Create(std::move(parts)));
  return absl::OkStatus();
}

absl::Status SecondGradient::Compute(Buffer point, Buffer gradient) {
  RETURN_IF_ERROR(plan_->second_gradient);
  if (step_ < 0) {
    return absl::FailedPreconditionError("Worker::gradient_at belongs in Algorithm::OnStepEnd");
  }
  if (!sampled_) {
    ops::Zero(gradient);
    return absl::OkStatus();
  }
  if (passes_ == nullptr) RETURN_IF_ERROR(Prepare());
  ItemVisitor saved('s');  // Batch norm must count the batch only once.
  RETURN_IF_ERROR(model_->VisitState(&saved));
  ops::Copy(point, point_);
  RETURN_IF_ERROR(model_->Bind(point_, gradient_));
  RETURN_IF_ERROR(passes_->Compute(step_, [](int) { return absl::OkStatus(); }));
  RETURN_IF_ERROR(model_->Bind(x_, g_));
  ops::Copy(gradient_, gradient);
  ItemVisitor restored(saved.Release());
  return model_->VisitState(&restored);
}

}  // namespace starling
