#include <algorithm>
#include <cmath>
#include <numeric>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "cluster/pipeline/placement_cost.h"
#include "cluster/pipeline/placements/dtfm/dtfm.pb.h"
#include "cluster/pipeline/testing/placement_conformance.h"
#include "cluster/pipeline/testing/published_networks.h"
#include "core/random/random.h"
#include "core/test_sample.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

PluginRef Ref(const std::string& cluster) {
  DtfmConfig config;
  if (!cluster.empty()) config.set_cluster(cluster);
  PluginRef ref;
  ref.set_name("dtfm");
  ref.mutable_config()->PackFrom(config);
  return ref;
}

INSTANTIATE_TEST_SUITE_P(Dtfm, PlacementConformance, testing::Values(Ref("")), PlacementCaseName);

TEST(Dtfm, FindsTheLeastCosts) { ExpectLeastCosts("dtfm"); }

// The published claim.
TEST(Dtfm, IsBetterThanTheBestOf5000RandomPlacements) {
  for (const char* network : {"0_data_center", "3_four_regions", "4_worldwide"}) {
    SCOPED_TRACE(network);
    const ClusterSpec cluster = PublishedNetwork(network);
    const Placement::Context context = PublishedContext(cluster, 64, 8);
    const PlacementCosts costs = PublishedCosts(context);
    std::vector<int> workers(64);
    std::iota(workers.begin(), workers.end(), 0);
    Random random(StreamKey(1, Purpose::kTest, 0, 0));
    double best = HUGE_VAL;
    for (int i = 0; i < Repetitions(5000); ++i) {
      random.Shuffle(absl::MakeSpan(workers));
      best = std::min(best, costs.OfGroups(CutIntoStages(workers, 8)).total());
    }
    const auto replicas = Place("dtfm", context);
    ASSERT_TRUE(replicas.ok()) << replicas.status();
    const double found = costs.Of(*replicas).total();
    EXPECT_LT(found, best);
    EXPECT_LE(found, costs.OfGroups(Transposed(InOrder(64, 8))).total());
  }
}

// What the config names comes before what the run knows.
TEST(Dtfm, TakesTheClusterOfItsConfig) {
  const ClusterSpec four_regions = PublishedNetwork("3_four_regions");
  const ClusterSpec data_center = PublishedNetwork("0_data_center");
  const auto named = Place(Ref("dtfm_0_data_center"), PublishedContext(four_regions, 16, 4));
  const auto known = Place(Ref(""), PublishedContext(data_center, 16, 4));
  ASSERT_TRUE(named.ok()) << named.status();
  ASSERT_TRUE(known.ok()) << known.status();
  EXPECT_EQ(*named, *known);
}

}  // namespace
}  // namespace starling
