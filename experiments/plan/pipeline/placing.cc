#include "experiments/plan/pipeline/placing.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <memory>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "comm/compressor.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/mixing_plan.h"
#include "experiments/plan/pipeline/activation_type.h"
#include "experiments/plan/pipeline/stages.h"
#include "experiments/plan/simulated_parts.h"
#include "optim/algorithm.h"
#include "optim/quantized_average.h"

namespace starling {

absl::Status CountStageTraffic(const Experiment& config, const Layout& first, DType type,
                               int64_t examples, double scale, Placement::Context* context) {
  if (config.pipeline().place_by_gradients()) return absl::OkStatus();
  const Mixing& mixing = config.mixing();
  ASSIGN_OR_RETURN(const AlgorithmFacts facts, FactsOf(config.algorithm()));
  std::unique_ptr<Compressor> compressor;
  if (mixing.has_compressor()) {
    ASSIGN_OR_RETURN(compressor, Registry<Compressor>::Global().Create(mixing.compressor(), {}));
  }
  constexpr int64_t kLateStep = int64_t{1} << 40;  // after any warm-up without compression
  double bytes = 0;
  for (const TensorInfo& tensor : first.tensors) {
    if (facts.exchange.bytes) {
      bytes += static_cast<double>(facts.exchange.bytes(tensor, type, kLateStep));
      continue;
    }
    bytes += facts.exchange.vectors *
             static_cast<double>(compressor != nullptr
                                     ? compressor->Bytes(tensor, type)
                                     : tensor.count * SizeOf(PrecisionOf(mixing).value_or(type)));
  }
  // The largest stage decides. It is the first one, or at least as large as their mean.
  bytes *= std::max(1.0, static_cast<double>(first.whole_size) / StagesOf(config) /
                             static_cast<double>(std::max<int64_t>(first.size, 1)));
  if (facts.needs_topology) {
    bytes *= mixing.rounds();
  } else if (AllGathersMessages(facts, compressor.get(), mixing.memory())) {
    bytes *= ReplicasOf(config) / 2.0;  // Every replica gets all messages.
  }
  if (facts.exchange.starts == Moment::kNever) bytes = 0;
  const int64_t handed_on = first.outputs * examples * SizeOf(ActivationType(config, type));
  // Whole bytes, so that rounding errors of `scale` decide no tie.
  context->mixed_gb = std::round(bytes * scale) / 1e9;
  context->activation_gb = std::round(static_cast<double>(handed_on) * scale) / 1e9;
  context->mixing_interval = facts.equals_mean_gradient ? 1 : mixing.every_steps();
  return absl::OkStatus();
}

absl::StatusOr<PlacedStages> PlaceStages(const Experiment& config, const Layout& layout, DType type,
                                         int64_t local_examples) {
  ASSIGN_OR_RETURN(auto simulated, SimulationFactsOf(config.backend()));
  Placement::Context context;
  context.workers = config.workers();
  context.stages = StagesOf(config);
  context.replicas = ReplicasOf(config);
  context.stage_gb = static_cast<double>(layout.whole_size * SizeOf(type)) / 1e9 / context.stages;
  context.activation_gb = static_cast<double>(layout.outputs * local_examples * SizeOf(type)) / 1e9;
  PlacedStages placed;
  Layout first = layout;
  double scale = 1;
  if (simulated) {
    simulated->cluster.set_workers_per_node(config.workers_per_node());
    context.cluster = &simulated->cluster;
    // Where only time is simulated, the sizes may be those of another model.
    const ModelProfile& model = simulated->model;
    if (simulated->time_only && model.bucket_size() > 0) {
      context.stage_gb = ModelMb(model) / 1e3 / context.stages;
    }
    if (simulated->time_only && model.activation_mb() > 0) {
      context.activation_gb = model.activation_mb() / 1e3;
    }
    RETURN_IF_ERROR(CheckLayersSuffice(model, context.stages));
    if (simulated->time_only) {
      first = StageLayout(model, layout, /*stage=*/0, context.stages, type, local_examples);
    }
    if (simulated->model_bytes > 0) {
      scale = simulated->model_bytes / static_cast<double>(first.whole_size * SizeOf(type));
    }
    placed.simulated = model;
    if (simulated->batch_per_worker) {
      placed.simulated.set_fixed_ms(ComputeMs(model, config.workers()));
      placed.simulated.clear_scaled_ms();
    }
  }
  RETURN_IF_ERROR(CountStageTraffic(config, first, type, local_examples, scale, &context));
  context.seed = config.seed();
  ASSIGN_OR_RETURN(const auto placement,
                   Registry<Placement>::Global().Create(config.pipeline().placement(), context));
  ASSIGN_OR_RETURN(placed.rooms, placement->Rooms());
  const bool alike = context.workers == context.replicas * context.stages;
  if (!alike && placed.rooms.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("placement \"", config.pipeline().placement().name(), "\" makes replicas of ",
                     context.stages, " workers each, and ", context.workers,
                     " workers cannot form ", context.replicas,
                     " of them; use placement \"ravnest\", or leave out "
                     "pipeline.replicas"));
  }
  const auto other =
      std::adjacent_find(placed.rooms.begin(), placed.rooms.end(), std::not_equal_to<double>());
  // Runs that do not say how many replicas they want have equal stages.
  if (alike && (!config.pipeline().has_replicas() || other == placed.rooms.end())) {
    placed.rooms.clear();
  }
  ASSIGN_OR_RETURN(placed.replicas, placement->Place());
  return placed;
}

}  // namespace starling
