#include "cluster/network/slow_start.h"

#include <string>

#include "cluster/cluster.h"
#include "cluster/network/jobs.h"
#include "core/config/text.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// A link that carries one MB per ms, with a round trip of 100 ms.
class SlowStartTest : public ::testing::Test {
 protected:
  void Connect(const std::string& fields) {
    const std::string link = "nic_gbps: 8 site { name: 'a' nodes: 2 latency_us: 50000 } ";
    CHECK_OK(ParseText(link + fields, "test", &cluster_));
    CHECK_OK(CompleteCluster(&cluster_));
    connection_ = SlowStart(cluster_);
  }

  double StallMs(double mb, double pause_ms = 0) {
    return 1e3 * connection_.StallSeconds(MessageJob(cluster_, 1, 0, 1, 1e6 * mb), pause_ms / 1e3);
  }

 private:
  ClusterSpec cluster_;
  SlowStart connection_;
};

TEST_F(SlowStartTest, IsAbsentByDefault) {
  Connect("");
  EXPECT_EQ(StallMs(1000), 0);
}

TEST_F(SlowStartTest, TheWindowDoublesUntilItFillsTheLink) {
  Connect("tcp_initial_window_mb: 10");
  EXPECT_EQ(StallMs(8), 0);
  EXPECT_NEAR(StallMs(8), 90, 1e-9);
  EXPECT_NEAR(StallMs(1000), 80 + 60 + 20, 1e-9);
  EXPECT_EQ(StallMs(1000), 0);
}

TEST_F(SlowStartTest, APauseHalvesTheWindowOncePerTimeout) {
  Connect("tcp_initial_window_mb: 10");
  EXPECT_NEAR(StallMs(1000), 90 + 80 + 60 + 20, 1e-9);  // The window is 160 MB now.
  EXPECT_EQ(StallMs(1000, 290), 0);
  EXPECT_NEAR(StallMs(1000, 610), 60 + 20, 1e-9);
  EXPECT_NEAR(StallMs(1000, 1e6), 90 + 80 + 60 + 20, 1e-9);
}

TEST_F(SlowStartTest, AcknowledgementsArriveDuringAPause) {
  Connect("tcp_initial_window_mb: 10");
  EXPECT_EQ(StallMs(8), 0);
  EXPECT_EQ(StallMs(8, 110), 0);
  EXPECT_NEAR(StallMs(8, 30), 90 - 30, 1e-9);
}

TEST_F(SlowStartTest, EndsAtTheLargestWindow) {
  Connect("tcp_initial_window_mb: 10 tcp_window_mb: 20");
  EXPECT_NEAR(StallMs(1000), 50, 1e-9);  // 10 MB take half of a round trip at that rate.
}

}  // namespace
}  // namespace starling
