#include "experiments/training/rehearsal/dry_engine.h"

#include <numeric>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "core/status.h"
#include "experiments/plan/pipeline/stages.h"

namespace starling {
namespace {

Layout SmallLayout(DType type) {
  std::vector<TensorInfo> tensors(3);
  for (size_t i = 0; i < tensors.size(); ++i) {
    tensors[i].name = absl::StrCat("rehearsed", i);
    tensors[i].shape = {4, kTensorPadding / 4};
  }
  return MakeLayout(std::move(tensors), /*bucket_bytes=*/1, SizeOf(type));
}

// Returns the communicator that a stage would have, over the same workers as `comm`.
std::unique_ptr<SubCommunicator> AsStage(Communicator* comm, const Layout& layout,
                                         bool same_layout) {
  std::vector<int> ranks(comm->size());
  std::iota(ranks.begin(), ranks.end(), 0);
  auto stage = std::make_unique<SubCommunicator>(comm, comm->rank(), ranks);
  if (same_layout) return stage;
  std::vector<SubCommunicator::Bucket> buckets;
  buckets.reserve(layout.buckets.size());
  for (const Range& bucket : layout.buckets) {
    buckets.push_back({static_cast<int>(buckets.size()), bucket.count, ranks});
  }
  stage->SetBuckets(std::move(buckets));
  return stage;
}

}  // namespace

DryEngine::DryEngine(Layout layout)
    : layout_(std::move(layout)),
      zeros_(layout_.parameters()),
      problem_(layout_, /*tensor=*/0, zeros_, zeros_) {}

absl::StatusOr<std::unique_ptr<DryEngine>> DryEngine::Start(const MixingPlan& plan,
                                                            Communicator* comm,
                                                            const Layout* layout) {
  auto dry = absl::WrapUnique(new DryEngine(layout ? *layout : SmallLayout(plan.dtype)));
  if (StagesOf(plan.config) > 1) {
    dry->stage_comm_ = AsStage(comm, dry->layout_, plan.same_layout);
    comm = dry->stage_comm_.get();
  }
  ASSIGN_OR_RETURN(Engine::Parts parts, EnginePartsOf(plan, comm, &dry->layout_));
  parts.param_groups.clear();  // They name the real model's tensors, and change no message.
  parts.worker.dry_run = true;
  parts.worker.mixing.deadline = absl::InfiniteDuration();
  parts.worker.layer = [problem = &dry->problem_](int64_t) { return problem; };
  ASSIGN_OR_RETURN(dry->engine_, Engine::Start(std::move(parts)));
  return dry;
}

absl::Status DryEngine::Step(const StepInfo& info) {
  RETURN_IF_ERROR(engine_->BeginStep(info));
  for (int b = 0; b < engine_->buckets(); ++b) RETURN_IF_ERROR(engine_->BucketReady(b));
  return engine_->EndStep();
}

}  // namespace starling
