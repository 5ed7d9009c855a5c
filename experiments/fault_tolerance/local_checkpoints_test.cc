#include "experiments/fault_tolerance/local_checkpoints.h"

#include <cstdint>
#include <vector>

#include "gtest/gtest.h"

namespace starling {
namespace {

LocalCheckpoints ScanWith(int64_t usable_step, const std::vector<int64_t>& damaged_steps = {}) {
  LocalCheckpoints scan;
  scan.usable.emplace_back().step = usable_step;
  scan.damaged_steps = damaged_steps;
  scan.latest_step = damaged_steps.empty() ? usable_step : damaged_steps[0];
  return scan;
}

TEST(IsScanOutdatedTest, NotWhileTheLatestCheckpointStays) {
  EXPECT_FALSE(IsScanOutdated(LocalCheckpoints(), {}));
  EXPECT_FALSE(IsScanOutdated(ScanWith(20), {20, 10}));
  EXPECT_FALSE(IsScanOutdated(ScanWith(20), {20}));
  EXPECT_FALSE(IsScanOutdated(ScanWith(10, {20}), {20, 10}));
}

TEST(IsScanOutdatedTest, NotWhileDamagedCheckpointsAreSetAsideInAnyOrder) {
  const LocalCheckpoints scan = ScanWith(20, {40, 30});
  EXPECT_FALSE(IsScanOutdated(scan, {40, 20, 10}));
  EXPECT_FALSE(IsScanOutdated(scan, {30, 20, 10}));
  EXPECT_FALSE(IsScanOutdated(scan, {20, 10}));
}

TEST(IsScanOutdatedTest, AfterANewCheckpoint) {
  EXPECT_TRUE(IsScanOutdated(LocalCheckpoints(), {10}));
  EXPECT_TRUE(IsScanOutdated(ScanWith(10), {20, 10}));
  EXPECT_TRUE(IsScanOutdated(ScanWith(10, {20}), {15, 10}));
  EXPECT_TRUE(IsScanOutdated(ScanWith(10, {20}), {30, 20, 10}));
}

TEST(IsScanOutdatedTest, AfterTheUsableCheckpointIsGone) {
  EXPECT_TRUE(IsScanOutdated(ScanWith(20), {10}));
  EXPECT_TRUE(IsScanOutdated(ScanWith(20, {30}), {10}));
  EXPECT_TRUE(IsScanOutdated(ScanWith(20, {30}), {}));
}

}  // namespace
}  // namespace starling
