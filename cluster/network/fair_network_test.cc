#include "cluster/network/fair_network.h"

#include <string>
#include <utility>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/exchange_costs.h"
#include "cluster/network/jobs.h"
#include "core/config/text.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::DoubleNear;
using ::testing::Pointwise;

ClusterSpec Spec(const std::string& text) {
  ClusterSpec cluster;
  CHECK_OK(ParseText(text, "test", &cluster));
  CHECK_OK(CompleteCluster(&cluster));
  return cluster;
}

// Starts the jobs together, and returns when their bytes have arrived.
std::vector<double> Ends(const ClusterSpec& cluster, std::vector<FlowNetwork::Job> jobs) {
  FairNetwork network(cluster, 4);
  std::vector<double> ends(jobs.size());
  for (size_t i = 0; i < jobs.size(); ++i) {
    jobs[i].done = [&, i, distance = jobs[i].distance] { ends[i] = network.now() + distance; };
    network.Start(std::move(jobs[i]));
  }
  network.Run();
  return ends;
}

TEST(FairNetwork, FlowsShareACardAndTakeWhatOthersLeave) {
  const ClusterSpec cluster = Spec("nic_gbps: 8");
  const auto message = [&](int from, int to, double gb, double left = 1) {
    return MessageJob(cluster, 1, from, to, 1e9 * gb, left);
  };
  EXPECT_THAT(Ends(cluster, {message(0, 1, 1), message(0, 2, 3), message(1, 0, 1)}),
              Pointwise(DoubleNear(1e-9), {2., 4., 1.}));
  EXPECT_THAT(Ends(cluster, {message(0, 1, 1, /*left=*/0.25), message(0, 2, 1.5)}),
              Pointwise(DoubleNear(1e-9), {4., 2.}));
  EXPECT_THAT(Ends(Spec("nic_gbps: 8 half_duplex: true"), {message(0, 1, 1), message(1, 0, 1)}),
              Pointwise(DoubleNear(1e-9), {2., 2.}));
}

// Each machine sends 1.5 GB of a sum of 1 GB, and the bytes are on their way for 2 x 5 ms.
TEST(FairNetwork, ProtocolAndLibraryCostWhatTheFormulasSay) {
  const std::vector<std::pair<std::string, double>> cases = {
      {"", 1.5},
      {"payload_share: 0.75", 2},
      {"tcp_window_mb: 1", 5},  // 0.1 GB/s to each of three peers
      {"sum_window_mb: 1", 15},
      {"sum_gbps: 4", 4.5},
      {"sum_window_mb: 1 sum_gbps: 4", 18}};
  for (const auto& [figures, seconds] : cases) {
    const ClusterSpec cluster =
        Spec("nic_gbps: 8 site { name: 'a' nodes: 4 latency_us: 5000 } " + figures);
    EXPECT_NEAR(Ends(cluster, {SumJob(cluster, 1, {0, 1, 2, 3}, 1e9)})[0], seconds + 0.01, 1e-9)
        << figures;
    EXPECT_NEAR(ExchangeCosts(cluster, 4).OfEveryone().cost[0].Ms(1e3), 1e3 * seconds + 10, 1e-6)
        << figures;
  }
}

}  // namespace
}  // namespace starling
