// Plays a run of a pipeline in virtual time, by the sizes and times of its stages.
//
// Each worker makes the half passes of its stage in their order (half_passes.h). A pass begins when
// the one before it has ended and its input has come. The last backward pass of a step completes
// one bucket after the other, which the workers of a stage exchange as the ExchangePlan says. All
// messages share the cards of cluster/network.
#ifndef CLUSTER_PIPELINE_PIPELINE_RUN_H_
#define CLUSTER_PIPELINE_PIPELINE_RUN_H_

#include <cstdint>
#include <vector>

#include "cluster/cluster.pb.h"
#include "cluster/exchange_plan.h"
#include "cluster/pipeline/half_passes.h"
#include "cluster/pipeline/placement.h"
#include "topology/topology.h"

namespace starling {

// What a stage computes and sends in a step, for all micro-batches together.
struct StageWork {
  struct Bucket {
    double backward_ms = 0, update_ms = 0;
    double message_mb = 0;
    bool is_tied = false;  // whether it has a part of a tied tensor
  };
  // A tensor whose gradient is summed over several stages.
  struct Tied {
    int number = 0;  // the same in all of them
    std::vector<int> stages;
    double mb = 0;
  };

  double forward_ms = 0;
  std::vector<Bucket> buckets;  // in backward order
  double activation_mb = 0;     // to the next stage; as much comes back
  std::vector<Tied> tied;

  // If mixings take turns: for each of them, what stands for message_mb of each bucket. A bucket
  // with 0 is not exchanged. All stages have equally many turns.
  std::vector<std::vector<double>> turns = {};
};

struct PipelineRun {
  // Whether all stages of a replica agree on a gradient's norm before the exchange, or after it.
  enum class Clipping : uint8_t { kNone, kOwnGradient, kMeanGradient };

  std::vector<StageWork> stages;
  PipelineWork work;  // from one flush to the next
  Clipping clipping = Clipping::kNone;

  ExchangePlan exchange;            // its bytes_factor and turns are not used
  std::vector<MixingRound> rounds;  // among the replicas, in turn; none if all are one group
  bool mixes_first = false;         // whether an interval's first step mixes, and not its last

  int64_t steps = 0;  // 0 if the run is endless
  uint64_t seed = 1;  // of the cluster's noise
};

// Plays all steps of `run`, which is not endless. Element n of the result says after how many ms
// the last worker has made n steps. All replicas have all stages, and `cluster` is complete.
std::vector<double> PlayRun(const PipelineRun& run, const Replicas& replicas,
                            const ClusterSpec& cluster);

}  // namespace starling

#endif  // CLUSTER_PIPELINE_PIPELINE_RUN_H_
