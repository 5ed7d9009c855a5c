#include "experiments/plan/pipeline/stages.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {

int StagesOf(const Experiment& config) { return std::max(1, config.pipeline().stages()); }

int ReplicasOf(const Experiment& config) {
  if (config.pipeline().has_replicas()) return config.pipeline().replicas();
  // Checks of a config with too many stages must not divide by zero.
  return std::max(1, config.workers() / StagesOf(config));
}

std::string StagePlace::text() const {
  return absl::StrCat("stage ", stage, " of replica ", replica);
}

std::vector<StagePlace> PlacesOf(const Replicas& replicas) {
  std::vector<StagePlace> places;
  for (size_t replica = 0; replica < replicas.size(); ++replica) {
    for (size_t stage = 0; stage < replicas[replica].size(); ++stage) {
      const auto worker = static_cast<size_t>(replicas[replica][stage]);
      if (places.size() <= worker) places.resize(worker + 1);
      places[worker] = {static_cast<int>(replica), static_cast<int>(stage),
                        static_cast<int>(replicas[replica].size())};
    }
  }
  return places;
}

PipelineWork WorkOf(const Experiment& config) {
  PipelineWork work;
  work.stages = StagesOf(config);
  work.forward_first = config.pipeline().schedule() == Pipeline::GPIPE;
  if (work.stages > 1) work.steps = std::max(1, config.pipeline().flush_every_steps());
  work.parts = std::max(1, config.train().micro_batches());
  return work;
}

PipelineWork WorkOf(const Experiment& config, const StagePlace& place) {
  PipelineWork work = WorkOf(config);
  work.stages = place.stages;
  return work;
}

int64_t NextFlush(const Experiment& config, int64_t step) {
  const int64_t every = WorkOf(config).steps;
  return step - step % every + every;
}

Topology::Context TopologyContextOf(const Experiment& config) {
  const int per_node = config.has_workers_per_node() ? config.workers_per_node() : config.workers();
  return {ReplicasOf(config), std::max(1, per_node / StagesOf(config)), config.seed()};
}

absl::Status OfReplicas(const Experiment& config, const absl::Status& topology_error) {
  if (StagesOf(config) == 1) return topology_error;
  return absl::Status(
      topology_error.code(),
      absl::StrCat(topology_error.message(), "; the topology connects the ", ReplicasOf(config),
                   " replicas of the model, and each counts as one worker"));
}

void CheckPipeline(const Experiment& config, std::vector<Problem>* problems) {
  const Pipeline& pipeline = config.pipeline();
  const int stages = StagesOf(config);
  const auto refuse = [&](const std::string& field, const std::string& why_and_instead) {
    problems->push_back({field, absl::StrCat(field, why_and_instead)});
  };
  if (stages == 1) return;
  const int replicas = ReplicasOf(config);
  if (stages > config.workers()) {
    refuse("pipeline.stages",
           absl::StrCat(" is ", stages, ", but workers is only ", config.workers(),
                        "; it must be at most ", config.workers()));
  } else if (!pipeline.has_replicas() && config.workers() % stages != 0) {
    refuse("pipeline.stages",
           absl::StrCat(" is ", stages, ", which does not divide the ", config.workers(),
                        " workers; with pipeline.replicas and placement \"ravnest\" replicas may "
                        "have fewer workers"));
  } else if (replicas > config.workers() || int64_t{replicas} * stages < config.workers()) {
    refuse("pipeline.replicas",
           absl::StrCat(" is ", replicas, "; ", config.workers(), " workers can form between ",
                        (config.workers() + stages - 1) / stages, " and ", config.workers(),
                        " replicas of at most ", stages, " workers, which is pipeline.stages"));
  }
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
  }
  context.seed = config.seed();
  ASSIGN_OR_RETURN(const auto placement,
                   Registry<Placement>::Global().Create(config.pipeline().placement(), context));
  PlacedStages placed;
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
