#include "experiments/plan/mixing_steps.h"

#include <cmath>
#include <vector>

#include "gtest/gtest.h"

namespace starling {
namespace {

// Rises for two steps, and then halves every four.
class RisesAndFalls final : public Schedule {
 public:
  double Factor(int64_t step) const override {
    if (step < 2) return 0.25 * static_cast<double>(step + 1);
    double factor = 1;
    for (int64_t at = step - 2; at >= 4; at -= 4) factor /= 2;
    return factor;
  }
};

std::vector<int64_t> StepsThatMix(int every_steps, double qsr_alpha, int64_t steps) {
  Mixing mixing;
  mixing.set_every_steps(every_steps);
  mixing.set_qsr_alpha(qsr_alpha);
  const MixingSteps when(mixing, RisesAndFalls(), /*lr=*/0.1, steps);
  std::vector<int64_t> found;
  for (int64_t step = 0; step < steps; ++step) {
    const auto mixing_before = when.MixingIn(step);
    if (!mixing_before) continue;
    EXPECT_EQ(*mixing_before, static_cast<int64_t>(found.size()));
    found.push_back(step);
  }
  return found;
}

TEST(MixingSteps, ComeAfterAsManyStepsOfEveryWorkerAlone) {
  EXPECT_EQ(StepsThatMix(1, 0, 4), (std::vector<int64_t>{0, 1, 2, 3}));
  EXPECT_EQ(StepsThatMix(3, 0, 8), (std::vector<int64_t>{2, 5}));
}

TEST(MixingSteps, MayComeAtTheStartOfEachInterval) {
  Mixing mixing;
  mixing.set_every_steps(3);
  mixing.set_at_interval_start(true);
  const MixingSteps when(mixing, RisesAndFalls(), /*lr=*/0.1, /*steps=*/8);
  EXPECT_EQ(when.MixingIn(0), 0);
  EXPECT_EQ(when.MixingIn(2), std::nullopt);
  EXPECT_EQ(when.MixingIn(3), 1);
}

// (0.16 / 0.1)^2 = 2.56 from step 2 on, (0.16 / 0.05)^2 = 10.24 from step 6 on.
TEST(MixingSteps, AreRarerWhereTheLearningRateIsSmall) {
  EXPECT_EQ(StepsThatMix(1, 0.16, 20), (std::vector<int64_t>{0, 1, 3, 5, 15}));
  EXPECT_EQ(StepsThatMix(3, 0.16, 8), (std::vector<int64_t>{2, 5}));
}

// The steps in which the authors' code averages, github.com/hmgxr128/QSR at 0ac44f1, without the
// last.
TEST(MixingSteps, AreThoseOfTheQuadraticRule) {
  class Cosine final : public Schedule {
    double Factor(int64_t step) const override {
      return 0.5 * (1 + std::cos(std::acos(-1.0) * static_cast<double>(step) / 200));
    }
  };
  Mixing mixing;
  mixing.set_every_steps(2);
  mixing.set_qsr_alpha(0.2);
  const MixingSteps when(mixing, Cosine(), /*lr=*/0.1, /*steps=*/200);
  std::vector<int64_t> after;
  for (int64_t step = 0; step < 200; ++step) {
    if (when.MixingIn(step)) after.push_back(step + 1);
  }
  EXPECT_EQ(after, (std::vector<int64_t>{2,  6,  10, 14, 18, 22, 26, 30, 34,  38,  42,
                                         46, 51, 56, 61, 67, 74, 82, 91, 103, 120, 153}));
}

TEST(MixingSteps, BeginTheirIntervalsAfterTheStepsOfAllReduce) {
  Mixing mixing;
  mixing.set_every_steps(4);
  const auto rounds = [&](int64_t start) {
    const MixingSteps when(mixing, RisesAndFalls(), 0.1, 11, start);
    std::vector<int64_t> found(11);
    for (int step = 0; step < 11; ++step) found[step] = when.MixingIn(step).value_or(-1);
    return found;
  };
  EXPECT_EQ(rounds(3), (std::vector<int64_t>{0, 1, 2, -1, -1, -1, 3, -1, -1, -1, 4}));
  EXPECT_EQ(MixingSteps(mixing, RisesAndFalls(), 0.1, 11, 3).mean_interval(), 11.0 / 5);
  EXPECT_EQ(MixingSteps(mixing, RisesAndFalls(), 0.1, 11, 20).mean_interval(), 1);
  mixing.set_qsr_alpha(0.16);
  EXPECT_EQ(rounds(3), (std::vector<int64_t>{0, 1, 2, -1, -1, -1, 3, -1, -1, -1, -1}));
}

TEST(MixingSteps, KnowTheirMeanDistance) {
  Mixing mixing;
  mixing.set_every_steps(4);
  EXPECT_EQ(MixingSteps(mixing, RisesAndFalls(), 0.1, 10).mean_interval(), 4);
  mixing.set_every_steps(1);
  mixing.set_qsr_alpha(0.16);
  EXPECT_EQ(MixingSteps(mixing, RisesAndFalls(), 0.1, 20).mean_interval(), 4);
}

TEST(MixingStepsTest, EachStepKnowsHowManyMixingsCameBefore) {
  struct Halving final : Schedule {
    double Factor(int64_t step) const override { return step < 12 ? 1 : 0.5; }
  };
  for (int variant = 0; variant < 8; ++variant) {
    Mixing mixing;
    mixing.set_every_steps(3);
    mixing.set_at_interval_start(variant % 2 == 1);
    mixing.set_qsr_alpha(variant / 2 % 2 * 1.2);
    const MixingSteps steps(mixing, Halving(), /*lr=*/1, /*steps=*/40, /*start=*/variant / 4 * 5);
    int64_t mixings = 0;
    for (int step = 0; step < 40; mixings += steps.MixingIn(step++).has_value()) {
      EXPECT_EQ(steps.MixingsBefore(step), mixings) << "variant " << variant << ", step " << step;
    }
  }
}

}  // namespace
}  // namespace starling
