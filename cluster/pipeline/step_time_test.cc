#include "cluster/pipeline/step_time.h"

#include <numeric>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/pipeline/testing/published_networks.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Returns an endless run of equal stages that do not mix.
PipelineRun Equal(int stages, int parts, double forward_ms, double activation_mb = 0,
                  double message_mb = 0) {
  StageWork stage;
  stage.forward_ms = forward_ms;
  stage.buckets.push_back({2 * forward_ms, /*update_ms=*/0, message_mb});
  stage.activation_mb = activation_mb;
  PipelineRun run;
  run.stages.assign(stages, stage);
  run.work.stages = stages;
  run.work.parts = parts;
  return run;
}

// Cards that carry one MB per ms.
ClusterSpec Uniform() {
  ClusterSpec cluster;
  cluster.set_nic_gbps(8);
  CHECK_OK(CompleteCluster(&cluster));
  return cluster;
}

// Returns the placement in which stage k has the eight neighbours that begin with worker 8
// order[k].
Replicas WithNeighbours(const std::vector<int>& order) {
  StageGroups groups;
  for (const int group : order) {
    groups.emplace_back(8);
    std::iota(groups.back().begin(), groups.back().end(), 8 * group);
  }
  return Transposed(groups);
}

// 61 parts in 8 stages of 8 workers. The expected seconds are those of an implementation of its
// own, in Python, in which messages share no card.
TEST(StepTime, OfPublishedNetworks) {
  struct Case {
    std::string network;
    Replicas replicas;
    double one_f_one_b, gpipe;
  };
  const std::vector<Case> cases = {
      {"0_data_center", InOrder(64, 8), 4.5319441420, 4.4676688382},
      {"3_four_regions", InOrder(64, 8), 8.6954038220, 5.5042585235},
      // From Ohio over Virginia and Oregon to California, and back. It is not the same, because
      // activations and gradients take turns.
      {"3_four_regions", WithNeighbours({6, 7, 0, 1, 2, 3, 4, 5}), 12.3428013961, 7.9303034931},
      {"3_four_regions", WithNeighbours({5, 4, 3, 2, 1, 0, 7, 6}), 12.3522791290, 7.9303034931},
  };
  for (const Case& c : cases) {
    SCOPED_TRACE(c.network);
    ClusterSpec cluster = PublishedNetwork(c.network);
    if (!cluster.has_communicator_gbps()) cluster.set_communicator_gbps(cluster.nic_gbps());
    cluster.set_nic_gbps(2 * cluster.nic_gbps());  // enough for a message to either neighbour
    PipelineRun run = Equal(8, 61, 4000. / 3, 1e3 * PublishedContext(cluster, 64, 8).activation_gb);
    run.steps = 1;
    EXPECT_NEAR(MeanStepMs(run, c.replicas, cluster), 1e3 * c.one_f_one_b, 1e-6);
    run.work.forward_first = true;
    EXPECT_NEAR(MeanStepMs(run, c.replicas, cluster), 1e3 * c.gpipe, 1e-6);
  }
}

// Without latencies and bytes, S stages take as long as S - 1 parts more than there are between two
// flushes (the "bubble" of GPipe), in either order.
TEST(StepTime, APipelineFillsAndEmpties) {
  PipelineRun run = Equal(4, 8, 8);
  for (const bool forward_first : {false, true}) {
    run.work.forward_first = forward_first;
    EXPECT_NEAR(MeanStepMs(run, InOrder(4, 4), Uniform()), (8 + 3) * 3, 1e-9);
  }
  run.work.forward_first = false;
  run.work.steps = 6;
  EXPECT_NEAR(MeanStepMs(run, InOrder(4, 4), Uniform()), (6 * 8 + 3) * 3 / 6., 1e-9);
}

// Two replicas send their 1000 MB once. The first stage does so last.
TEST(StepTime, MixingIsSpreadOverItsInterval) {
  PipelineRun run = Equal(2, 1, 1, 0, 1000);
  run.exchange = GossipAfterUpdatePlan();
  for (const double interval : {1., 50., 1e9}) {
    run.exchange.exchange_every = interval;
    EXPECT_NEAR(MeanStepMs(run, InOrder(4, 2), Uniform()), 6 + 1000 / interval, 1e-8) << interval;
  }
  run.exchange.exchange_every = 50;
  run.steps = 1049;
  EXPECT_NEAR(MeanStepMs(run, InOrder(4, 2), Uniform()), 6 + 20 * 1000 / 1049., 1e-8);
}

}  // namespace
}  // namespace starling
