#include "cluster/pipeline/step_time.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "cluster/exchange_costs.h"
#include "cluster/pipeline/half_passes.h"
#include "topology/topology.h"

namespace starling {
namespace {

// A worker of one replica, in the moment up to which the passes have been played.
struct Stage {
  Stage(std::vector<HalfPass> passes, int parts)
      : passes(std::move(passes)), inputs(parts, HUGE_VAL), gradients(parts, HUGE_VAL) {}

  std::vector<HalfPass> passes;
  size_t next = 0;                // in `passes`
  double free = 0;                // when the last pass has ended
  std::vector<double> inputs;     // when the input of each part comes; infinity until that is known
  std::vector<double> gradients;  // the same of the gradient that the next stage sends back
  double sends_on = 0;            // until when it sends to the next stage
  double sends_back = 0;          // until when it sends to the stage before
};

double PipelineSeconds(const std::vector<int>& replica, const PlacementCosts& costs,
                       const StageWork& work) {
  const int count = static_cast<int>(replica.size());
  const PipelineWork pipeline = {count, work.forward_first, /*steps=*/1, work.parts};
  const double gb = costs.activation_gb() / work.parts;
  std::vector<Stage> stages;
  for (int s = 0; s < count; ++s) stages.emplace_back(HalfPasses(pipeline, s), work.parts);
  std::fill(stages.front().inputs.begin(), stages.front().inputs.end(), 0);
  std::fill(stages.back().gradients.begin(), stages.back().gradients.end(), 0);

  // Returns when a message that stage s sends to stage t has come.
  const auto send = [&](int s, int t) {
    double& busy = t > s ? stages[s].sends_on : stages[s].sends_back;
    busy = std::max(busy, stages[s].free) + costs.links().BusySeconds(replica[s], replica[t], gb);
    return busy + costs.links().Latency(replica[s], replica[t]);
  };
  // Every stage goes as far as what has been sent to it allows, again and again until all are done.
  for (bool done = false; !done;) {
    done = true;
    for (int s = 0; s < count; ++s) {
      Stage& stage = stages[s];
      for (; stage.next < stage.passes.size(); ++stage.next) {
        const HalfPass& half = stage.passes[stage.next];
        const double comes = (half.forward ? stage.inputs : stage.gradients)[half.part];
        if (std::isinf(comes)) break;
        const double seconds = half.forward ? work.forward_seconds : work.backward_seconds;
        stage.free = std::max(stage.free, comes) + seconds / work.parts;
        if (half.forward && s + 1 < count) stages[s + 1].inputs[half.part] = send(s, s + 1);
        if (!half.forward && s > 0) stages[s - 1].gradients[half.part] = send(s, s - 1);
      }
      done = done && stage.next == stage.passes.size();
    }
  }
  double seconds = 0;
  for (const Stage& stage : stages) seconds = std::max(seconds, stage.free);
  return seconds;
}

// Returns how long the slowest stage takes to sum its gradients.
double SumSeconds(const Replicas& replicas, double stage_gb, const ClusterSpec& cluster) {
  const StageGroups stages = Transposed(replicas);
  const auto workers = static_cast<int>(replicas.size() * stages.size());
  const RoundCosts sums = ExchangeCosts(cluster, workers)
                              .OfRound(MixingRound::FromGroups(workers, stages),
                                       /*groups_as_edges=*/false);
  double slowest = 0;
  for (const ExchangeCost& sum : sums.cost) {
    slowest = std::max(slowest, sum.BusyMs(1e3 * stage_gb) + sum.distance_ms);
  }
  return slowest / 1e3;
}

}  // namespace

StepTime StepTimeOf(const Replicas& replicas, const PlacementCosts& costs,
                    const ClusterSpec& cluster, const StageWork& work) {
  StepTime time;
  time.data_parallel = SumSeconds(replicas, costs.stage_gb(), cluster);
  for (const std::vector<int>& replica : replicas) {
    time.pipeline = std::max(time.pipeline, PipelineSeconds(replica, costs, work));
  }
  return time;
}

}  // namespace starling
