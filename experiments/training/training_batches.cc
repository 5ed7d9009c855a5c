#include "experiments/training/training_batches.h"

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "cluster/pipeline/half_passes.h"
#include "core/random/random.h"
#include "core/status.h"
#include "data/flip_labels.h"
#include "data/sampler.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/training/features/remote_features.h"

namespace starling {

absl::StatusOr<std::unique_ptr<BatchLoader>> LoadTrainingBatches(const Plan* plan, Collectives* all,
                                                                 int64_t steps) {
  const bool numeric = all->comm()->place() != Place::kVirtual;
  if (!numeric && !plan->reads_together()) return nullptr;
  const Experiment& config = plan->config;
  const StagePlace place = plan->PlaceOf(all->comm()->rank());
  const int parts = config.train().micro_batches();
  // Shared only because a std::function must be copyable.
  const std::shared_ptr<Sampler> sampler = MakeSampler(*plan, place.replica);
  std::shared_ptr<RemoteFeatures> remote;
  if (plan->reads_together()) {
    remote = std::make_shared<RemoteFeatures>(plan->dataset.get(), &plan->assignment.part, all,
                                              absl::Seconds(config.mixing().timeout_seconds()));
  }
  const bool flips = FlipsLabels(config) && plan->conditions.IsAttacker(place.replica);
  const auto read = [=](int64_t step, int part, Batch* batch) -> absl::Status {
    const absl::Span<const int64_t> ids = sampler->Next(step);
    const size_t size = ids.size() / parts;
    // Data sets draw for each example alone, so how a batch is divided does not change its
    // examples.
    const uint64_t stream =
        StreamKey(plan->config.seed(), Purpose::kAugmentation, place.replica, step);
    RETURN_IF_ERROR(
        plan->dataset->Read(Split::kTrain, ids.subspan(part * size, size), stream, batch));
    if (flips) FlipLabels(plan->dataset->spec(), batch);
    return remote == nullptr ? absl::OkStatus() : remote->Fetch(step * parts + part, batch);
  };
  return BatchLoader::Create(read, parts, steps, PassesUnderWay(WorkOf(config, place), place.stage),
                             numeric ? all->comm()->place() : Place::kHost);
}

}  // namespace starling
