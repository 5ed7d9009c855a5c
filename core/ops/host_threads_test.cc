#include "core/ops/host_threads.h"

#include <cstdint>
#include <thread>
#include <vector>

#include "absl/synchronization/barrier.h"
#include "gtest/gtest.h"

namespace starling::ops {
namespace {

constexpr int64_t kLargeSweep = int64_t{1} << 30;

TEST(SweepInParallel, TakesEachPartOnceOnAsManyThreadsAsItMayUse) {
  SetMostSweepThreads(3);
  absl::Barrier all_threads(3);
  std::vector<int> calls(100);
  SweepInParallel(100, kLargeSweep, [&](int64_t part) {
    if (part < 3) all_threads.Block();
    ++calls[part];
  });
  EXPECT_EQ(calls, std::vector<int>(100, 1));
  SetMostSweepThreads(0);
}

TEST(SweepInParallel, StaysOnTheCallersThreadIfItIsSmallOrTheCoresAreTaken) {
  const auto expect_own_thread = [](int64_t elements) {
    const std::thread::id caller = std::this_thread::get_id();
    SweepInParallel(8, elements, [&](int64_t) { EXPECT_EQ(std::this_thread::get_id(), caller); });
  };
  SetMostSweepThreads(2);
  expect_own_thread(1000);
  SweepInParallel(2, kLargeSweep, [&](int64_t) { expect_own_thread(kLargeSweep); });
  SetMostSweepThreads(0);
}

}  // namespace
}  // namespace starling::ops
