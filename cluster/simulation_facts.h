// What backends with simulated time say of themselves, so that a run's time can be predicted
// without making its backend.
//
// Such a backend declares its facts beside its registration, as a function of its config:
//
//   absl::StatusOr<SimulationFacts> FactsOf(const SimConfig& config);
//   const bool declared = DeclareSimulation(&FactsOf);
#ifndef CLUSTER_SIMULATION_FACTS_H_
#define CLUSTER_SIMULATION_FACTS_H_

#include <functional>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/cluster.pb.h"
#include "core/config/plugin_ref.pb.h"
#include "google/protobuf/message.h"

namespace starling {

struct SimulationFacts {
  ClusterSpec cluster;     // where the workers are, complete
  ModelProfile model;      // how long they compute
  double model_bytes = 0;  // as which the whole model is exchanged; 0 if as its own

  // Whether nothing is computed. Then buckets of `model`, if it has any, are exchanged in place of
  // those of the trained model.
  bool time_only = false;

  // Whether a pipeline computes as if each worker, and not each replica, had a share of the batch.
  bool batch_per_worker = false;
};

// Returns the facts of a configured backend, or nothing if its time is real or if there is no such
// backend. Errors are those of the config and of the files that it names.
absl::StatusOr<std::optional<SimulationFacts>> SimulationFactsOf(const PluginRef& backend);

// Returns INVALID_ARGUMENT if a simulated cluster has too few machines for the workers of a run, or
// too little room on each. Machines have `workers_per_node` workers, unless the run has fewer.
absl::Status CheckPlaces(const ClusterSpec& cluster, int workers, int workers_per_node);

namespace simulation_internal {
using FactsFunction =
    std::function<absl::StatusOr<SimulationFacts>(const google::protobuf::Message& config)>;
bool Declare(const google::protobuf::Descriptor* config, FactsFunction facts);
}  // namespace simulation_internal

// Declares the facts of the backend whose config has this type. `facts` gets a resolved config.
// Call it before main begins, at namespace scope.
template <typename Config>
bool DeclareSimulation(absl::StatusOr<SimulationFacts> (*facts)(const Config&)) {
  return simulation_internal::Declare(Config::descriptor(),
                                      [facts](const google::protobuf::Message& config) {
                                        return facts(static_cast<const Config&>(config));
                                      });
}

}  // namespace starling

#endif  // CLUSTER_SIMULATION_FACTS_H_
