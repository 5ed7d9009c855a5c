// Tells the config's placement what the run sends, and asks it which worker has which stage.
#ifndef EXPERIMENTS_PLAN_PIPELINE_PLACING_H_
#define EXPERIMENTS_PLAN_PIPELINE_PLACING_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/cluster.pb.h"
#include "cluster/pipeline/placement.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Sets what the replicas mix, how often, and what stages hand on, unless the config says
// place_by_gradients. `first` is the first stage, a replica's batch has so many `examples`, and
// each byte counts as `scale` bytes.
absl::Status CountStageTraffic(const Experiment& config, const Layout& first, DType type,
                               int64_t examples, double scale, Placement::Context* context);

// Who has which stage.
struct PlacedStages {
  Replicas replicas;

  // How much room for layers each worker has, relative to the others. Empty if the config does not
  // say how many replicas there are, or if all workers have as much. All stages are equal then.
  std::vector<double> rooms;

  ModelProfile simulated;  // the profile of the backend, if its time is simulated
};

// Returns who has which stage, as the config's placement says. `layout` is that of the first stage
// if all replicas are alike.
absl::StatusOr<PlacedStages> PlaceStages(const Experiment& config, const Layout& layout, DType type,
                                         int64_t local_examples);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_PIPELINE_PLACING_H_
