#include "experiments/plan/pipeline/stages.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"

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

}  // namespace starling
