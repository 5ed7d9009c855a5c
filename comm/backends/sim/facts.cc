#include "comm/backends/sim/facts.h"

#include "cluster/cluster.h"
#include "comm/backend_facts.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns the profile that the config names, or one of the times that it gives.
absl::StatusOr<ModelProfile> ProfileOf(const SimConfig& config, const ClusterSpec& cluster) {
  ModelProfile profile;
  if (!config.has_model_profile()) {
    profile.set_fixed_ms(config.compute_ms());
    profile.set_forward_share(config.forward_share());
    profile.set_update_ms(config.update_ms());
    return profile;
  }
  auto named = ModelOf(cluster, config.model_profile());
  if (named.ok()) return named;
  auto loaded = LoadModelProfile(config.model_profile());
  if (loaded.ok() || !absl::IsNotFound(loaded.status())) return loaded;
  return named;
}

[[maybe_unused]] const bool declared = DeclareSimulation(&FactsOfSim);

[[maybe_unused]] const bool declared_backend = [] {
  BackendFacts facts;
  facts.simulated = true;
  return DeclareBackend("sim", facts);
}();

}  // namespace

absl::StatusOr<SimulationFacts> FactsOfSim(const SimConfig& config) {
  SimulationFacts facts;
  ASSIGN_OR_RETURN(facts.cluster, LoadCluster(config.cluster()));
  ASSIGN_OR_RETURN(facts.model, ProfileOf(config, facts.cluster));
  facts.model_bytes = config.has_model_bytes() ? static_cast<double>(config.model_bytes())
                                               : ModelMb(facts.model) * 1e6;
  facts.time_only = config.mode() == SimConfig::TIME_ONLY;
  facts.batch_per_worker = config.batch_per_worker();
  return facts;
}

}  // namespace starling
