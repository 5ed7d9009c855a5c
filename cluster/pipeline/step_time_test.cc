#include "cluster/pipeline/step_time.h"

#include <numeric>
#include <string>
#include <vector>

#include "cluster/pipeline/testing/published_networks.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

StageWork FourSeconds(bool forward_first) { return {forward_first, /*parts=*/61, 4. / 3, 8. / 3}; }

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

// 61 parts in 8 stages of 8 workers. The expected seconds of pipelines are those of an
// implementation of its own, in Python. A sum passes 7/4 of the 0.65 GB through a card, which eight
// stages share in the data center, and its bytes are on their way twice.
TEST(StepTime, OfPublishedNetworks) {
  struct Case {
    std::string network;
    Replicas replicas;
    double data_parallel, one_f_one_b, gpipe;
  };
  const std::vector<Case> cases = {
      {"0_data_center", InOrder(64, 8), 2.9120, 4.5319441420, 4.4676688382},
      {"0_data_center", WithNeighbours({0, 1, 2, 3, 4, 5, 6, 7}), 0.0910, 6.7927043477,
       4.7358946253},
      {"3_four_regions", InOrder(64, 8), 4.6840, 8.6954038220, 5.5042585235},
      // From Ohio over Virginia and Oregon to California, and back. It is not the same, because
      // activations and gradients take turns.
      {"3_four_regions", WithNeighbours({6, 7, 0, 1, 2, 3, 4, 5}), 4.5600, 12.3428013961,
       7.9303034931},
      {"3_four_regions", WithNeighbours({5, 4, 3, 2, 1, 0, 7, 6}), 4.5600, 12.3522791290,
       7.9303034931},
  };
  for (const Case& c : cases) {
    SCOPED_TRACE(c.network);
    const ClusterSpec cluster = PublishedNetwork(c.network);
    const PlacementCosts costs = PublishedCosts(PublishedContext(cluster, 64, 8));
    const StepTime one_f_one_b = StepTimeOf(c.replicas, costs, cluster, FourSeconds(false));
    const StepTime gpipe = StepTimeOf(c.replicas, costs, cluster, FourSeconds(true));
    EXPECT_NEAR(one_f_one_b.data_parallel, c.data_parallel, 5e-5);
    EXPECT_NEAR(one_f_one_b.pipeline, c.one_f_one_b, 1e-9);
    EXPECT_NEAR(gpipe.pipeline, c.gpipe, 1e-9);
    EXPECT_EQ(gpipe.total(), gpipe.data_parallel + gpipe.pipeline);
  }
}

// Without latencies and bytes, S stages take as long as S - 1 parts more than there are (the
// "bubble" of GPipe), in either order.
TEST(StepTime, APipelineFillsAndEmpties) {
  const ClusterSpec cluster = FourRegions({4, 1, 1, 1});
  Placement::Context context = PublishedContext(cluster, 4, 4);
  context.activation_gb = 0;
  ClusterSpec near = cluster;
  near.mutable_site(0)->set_latency_us(0);
  context.cluster = &near;
  const PlacementCosts costs = PublishedCosts(context);
  for (const bool forward_first : {false, true}) {
    const StepTime time =
        StepTimeOf(InOrder(4, 4), costs, near, {forward_first, /*parts=*/8, 8, 16});
    EXPECT_DOUBLE_EQ(time.pipeline, (8 + 3) * (1 + 2));
    EXPECT_EQ(time.data_parallel, 0);
  }
}

}  // namespace
}  // namespace starling
