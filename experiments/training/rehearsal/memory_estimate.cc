#include "experiments/training/rehearsal/memory_estimate.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "comm/backend.h"
#include "comm/rehearsal/rehearsal.h"
#include "core/arena_meter.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/training/rehearsal/dry_engine.h"

namespace starling {
namespace {

constexpr int kMostWorkers = 16;
constexpr int64_t kElements = 1 << 15;  // of the small model
constexpr int64_t kMostSteps = 12;

// Returns a small layout whose buckets, matrices and vectors have the same shares as the real ones.
// A tensor that would become empty adds to the next one.
Layout ScaledDown(const Layout& real) {
  const double scale =
      std::min(1.0, static_cast<double>(kElements) / static_cast<double>(real.size));
  Layout small;
  auto bucket = real.buckets.begin();
  int64_t bucket_start = 0;
  for (size_t t = 0; t < real.tensors.size(); ++t) {
    const int64_t end = t + 1 < real.tensors.size() ? real.tensors[t + 1].offset : real.size;
    const int64_t small_end =
        std::llround(scale * static_cast<double>(end) / kTensorPadding) * kTensorPadding;
    if (small_end > small.size) {
      TensorInfo& tensor = small.tensors.emplace_back(real.tensors[t]);
      tensor.offset = std::exchange(small.size, small_end);
      tensor.count = small_end - tensor.offset;
      tensor.shape = tensor.shape.size() < 2
                         ? std::vector<int64_t>{tensor.count}
                         : std::vector<int64_t>{tensor.count / kTensorPadding, kTensorPadding};
      tensor.units.clear();
    }
    if (end < bucket->offset + bucket->count) continue;
    if (small.size > bucket_start)
      small.buckets.push_back({bucket_start, small.size - bucket_start});
    bucket_start = small.size;
    if (++bucket == real.buckets.end()) break;
  }
  return small;
}

// Plans the same exchanges among at most kMostWorkers, without stages and faults.
absl::Status PlanFewer(const Plan& plan, MixingPlan* fewer) {
  Experiment config = plan.config;
  const int replicas = ReplicasOf(config);
  config.set_workers(std::min(replicas, kMostWorkers));
  config.set_workers_per_node(
      replicas > kMostWorkers ? kMostWorkers : TopologyContextOf(plan.config).workers_per_node);
  config.mutable_pipeline()->set_stages(1);
  config.mutable_pipeline()->clear_replicas();
  config.clear_faults();
  if (!PlanExchanges(config, {}, fewer).ok()) {  // Some topologies exist in one size only.
    config.mutable_topology()->Clear();
    config.mutable_topology()->set_name("ring");
    RETURN_IF_ERROR(PlanExchanges(config, {}, fewer));
  }
  const int64_t per_epoch = plan.batches.steps_per_epoch;
  return PlanSteps(plan.steps, {ScheduleSteps(config.train(), per_epoch), per_epoch}, /*lr=*/1, {},
                   fewer);
}

// Threads read each other's buffers in place, and so allocate less than workers that send.
absl::StatusOr<std::unique_ptr<Backend>> BackendLike(const Experiment& config) {
  if (config.backend().name() != "threads") {
    return std::make_unique<Rehearsal>(config.workers(), config.workers_per_node());
  }
  PluginRef on_host;
  on_host.set_name("threads");
  return Registry<Backend>::Global().Create(on_host, {config.workers(), config.workers_per_node()});
}

// Allocates what the trainer allocates for one worker.
absl::Status DryTrain(const MixingPlan& plan, const Layout& layout, Communicator* comm) {
  ASSIGN_OR_RETURN(const auto dry, DryEngine::Start(plan, comm, &layout));
  Engine* const engine = dry->engine();
  const int64_t steps = std::min(plan.steps, kMostSteps);
  for (int64_t step = 0; step < steps; ++step) {
    RETURN_IF_ERROR(dry->Step(StepInfoOf(plan, step, steps, engine->lr())));
  }
  RETURN_IF_ERROR(engine->Quiesce());
  // The average takes the gradient's memory. A worker's own model needs a place beside it if it is
  // not x, as in push-sum, or if training continues from the average (AverageModel::OwnModel).
  double weight = 1;
  RETURN_IF_ERROR(engine->algorithm()->Estimate(engine->g(), &weight));
  const bool is_x = weight == 1 && ops::SquaredDistance(engine->g(), engine->x()) == 0;
  if (is_x && !plan.config.train().continue_from_average()) return absl::OkStatus();
  return comm->Allocate(layout.size, plan.dtype, engine->x().place).status();
}

}  // namespace

double ModelBytes(const Plan& plan) {
  const int64_t elements = std::max(plan.layout.size, plan.layout.whole_size);
  return static_cast<double>(elements) * static_cast<double>(SizeOf(plan.dtype));
}

absl::StatusOr<MemoryEstimate> EstimateMemory(const Plan& plan) {
  MixingPlan fewer;
  RETURN_IF_ERROR(PlanFewer(plan, &fewer));
  const Layout small = ScaledDown(plan.layout);
  ASSIGN_OR_RETURN(const auto backend, BackendLike(fewer.config));
  std::atomic<int64_t> bytes{0};
  RETURN_IF_ERROR(backend->Run([&](Communicator* comm) {
    const ArenaMeter meter;
    absl::Status status = DryTrain(fewer, small, comm);
    bytes += meter.peak_bytes();
    return status;
  }));
  MemoryEstimate estimate;
  estimate.copies = static_cast<double>(bytes) /
                    static_cast<double>(fewer.config.workers() * small.size * SizeOf(plan.dtype));
  if (plan.config.train().micro_batches() > 1) ++estimate.copies;  // their sum
  double model_bytes = ModelBytes(plan);
  if (plan.facts.deals_units && plan.config.workers() > 1) {
    // Beside its subnetwork a worker has the whole model: its own tensors, the starting values, the
    // algorithm's copy, and the average with which it is evaluated.
    constexpr double kWholeCopies = 4;
    ASSIGN_OR_RETURN(const WorkerParts parts, MakeWorkerParts(plan));
    const auto whole = static_cast<double>(parts.whole->layout().size * SizeOf(plan.dtype));
    estimate.copies = kWholeCopies + estimate.copies * model_bytes / whole;
    model_bytes = whole;
  }
  estimate.bytes_per_worker =
      estimate.copies * model_bytes * ReplicasOf(plan.config) / plan.config.workers();
  return estimate;
}

}  // namespace starling
