#include "optim/algorithms/diloco/stability_watch.h"

#include <cmath>
#include <functional>

#include "gtest/gtest.h"

namespace starling {
namespace {

using NormByInterval = std::function<double(int interval)>;

// Returns the first of 200 intervals that shows instability, or -1. The weights' norm is 10.
int FirstUnstable(const NormByInterval& own, const NormByInterval& other, int steps = 1) {
  StabilityWatch watch;
  for (int interval = 0; interval < 200; ++interval) {
    watch.AddOwn(own(interval), /*step_length=*/1);
    watch.AddOthers(other(interval));
    if (watch.HasLongSteps(steps)) watch.SetNormOfWeights(10);
    if (watch.EndInterval(steps)) return interval;
  }
  return -1;
}

double Growing(int interval) { return 0.1 * std::pow(1.5, interval); }

TEST(StabilityWatch, NoticesStepsThatKeepGrowingAtSeveralWorkers) {
  EXPECT_EQ(FirstUnstable(Growing, Growing), 12);
}

TEST(StabilityWatch, IgnoresAWorkerThatIsAloneWithThem) {
  EXPECT_EQ(FirstUnstable(Growing, [](int) { return 0.1; }), -1);
  EXPECT_EQ(FirstUnstable(Growing, [](int) { return -1; }), -1);
}

TEST(StabilityWatch, NoticesLongStepsThatOscillateWithoutGrowing) {
  const auto steady = [](int) { return 8; };
  EXPECT_EQ(FirstUnstable(steady, steady), 8);
  EXPECT_EQ(FirstUnstable(steady, steady, /*steps=*/256), -1);
}

TEST(StabilityWatch, IgnoresTheLongStepsOfAStartAndAJumpToShortOnes) {
  const auto starting = [](int interval) { return 30 / (1.0 + interval); };
  const auto jumping = [](int interval) { return interval < 50 ? 0.01 : 4; };
  EXPECT_EQ(FirstUnstable(starting, starting), -1);
  EXPECT_EQ(FirstUnstable(jumping, jumping), -1);
}

}  // namespace
}  // namespace starling
