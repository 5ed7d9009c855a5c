// A placement says which worker takes which stage of which replica of the model. What workers send
// each other depends on it: neighbours in a replica exchange activations for every part of every
// batch, and workers with the same stage exchange its parameters.
#ifndef CLUSTER_PIPELINE_PLACEMENT_H_
#define CLUSTER_PIPELINE_PLACEMENT_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/cluster.pb.h"

namespace starling {

// The workers of each replica, by stage: replicas[i][s] has stage s of replica i.
using Replicas = std::vector<std::vector<int>>;

// Returns the placement in which worker r has stage r mod `stages` of replica r / `stages`.
// `stages` divides `workers`.
Replicas InOrder(int workers, int stages);

class Placement {
 public:
  static constexpr char kKind[] = "placement";
  struct Context {
    // Worker r is device r of this cluster. It is not owned, and null if nothing is known of the
    // network.
    const ClusterSpec* cluster = nullptr;
    int workers = 1, stages = 1;
    int replicas = 0;          // to form; 0: workers / stages, which are all alike
    double stage_gb = 0;       // the gradient of one stage, in 10^9 bytes
    double activation_gb = 0;  // what one stage hands to the next in a step, in 10^9 bytes
    uint64_t seed = 0;

    // What stands for a stage when the replicas mix, by default stage_gb, and in one of how many
    // steps they do.
    std::optional<double> mixed_gb = {};
    double mixing_interval = 1;
  };

  virtual ~Placement() = default;

  // Returns who has which stage. Every worker occurs once. All processes of a run compute this for
  // themselves, so it depends on nothing but the config and the context. An error says what the
  // placement lacks, for instance a cluster.
  virtual absl::StatusOr<Replicas> Place() const = 0;

  // Returns how much room each worker has for layers, relative to the others. Its stage then gets a
  // share of the layers by that, and its replica may have fewer workers than there are stages. By
  // default nothing is known, and all workers and replicas are alike.
  virtual absl::StatusOr<std::vector<double>> Rooms() const { return std::vector<double>(); }
};

}  // namespace starling

#endif  // CLUSTER_PIPELINE_PLACEMENT_H_
