// Predicts how long a step takes if the model is cut into stages.
//
// Each worker makes the half passes of its stage in their order (half_passes.h). A pass begins when
// the one before it has ended and its input has come. What it returns is sent on. Messages from one
// worker to another follow each other, each with its latency and with its bytes at the pair's rate.
// When the slowest replica has made all passes, the workers of each stage sum their gradients, all
// stages at the same time (cluster/exchange_costs.h).
//
// Not modelled: a worker's sums of gradients that could begin earlier, and messages of different
// pairs that share a network card.
#ifndef CLUSTER_PIPELINE_STEP_TIME_H_
#define CLUSTER_PIPELINE_STEP_TIME_H_

#include "cluster/cluster.pb.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"

namespace starling {

// What every worker computes in a step.
struct StageWork {
  bool forward_first = false;  // GPipe's order
  int parts = 1;               // of the batch
  double forward_seconds = 0;  // of one stage, for all parts together
  double backward_seconds = 0;
};

struct StepTime {
  double pipeline = 0;       // seconds until the slowest replica has made its passes
  double data_parallel = 0;  // seconds in which gradients are summed

  double total() const { return pipeline + data_parallel; }
};

// All replicas have equally many workers. `costs` are those of `cluster`.
StepTime StepTimeOf(const Replicas& replicas, const PlacementCosts& costs,
                    const ClusterSpec& cluster, const StageWork& work);

}  // namespace starling

#endif  // CLUSTER_PIPELINE_STEP_TIME_H_
