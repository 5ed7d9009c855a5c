#include "optim/algorithms/diloco/screening.h"

#include <cmath>
#include <numeric>
#include <vector>

#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/algorithms/diloco/spike_watch.h"
#include "optim/outliers.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

using ::testing::DoubleEq;
using ::testing::ElementsAre;

struct ScreeningVerdict {
  std::vector<double> weights;
  std::vector<int> rejected;
};

ScreeningVerdict ScreenAll(const std::vector<Contribution>& all, const Screening& rules) {
  std::vector<int> members(all.size());
  std::iota(members.begin(), members.end(), 0);
  std::vector<Screened> results(all.size());
  const auto body = [&](Communicator* comm) -> absl::Status {
    Worker worker;
    worker.count = comm->size();
    worker.comm = comm;
    ASSIGN_OR_RETURN(results[comm->rank()],
                     Screen(worker, members, 2, 0, all[comm->rank()], rules));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(static_cast<int>(all.size()), 1, body), absl::OkStatus());
  ScreeningVerdict verdict{results[0].weights, {}};
  for (const int rank : members) {
    EXPECT_EQ(results[rank].weights, verdict.weights);
    if (results[rank].is_rejected) verdict.rejected.push_back(rank);
  }
  return verdict;
}

TEST(Screening, WeightsFollowTheTokensAndHaveTheMeanOne) {
  EXPECT_THAT(ScreenAll({{100, 1}, {300, 9}, {0, 1}}, {}).weights, ElementsAre(0.5, 1.5, 0));
  EXPECT_THAT(ScreenAll({{0, 1}, {0, 9}}, {}).weights, ElementsAre(1, 1));
}

TEST(Screening, RejectsWhatIsNotFiniteOrAboveAMultipleOfTheLowerMedian) {
  const ScreeningVerdict verdict =
      ScreenAll({{1, 1}, {1, 2}, {1, 6}, {1, 7}, {1, NAN}, {1, INFINITY}}, {/*reject_above=*/3});
  EXPECT_THAT(verdict.weights, ElementsAre(1, 1, 1, 0, 0, 0));
  EXPECT_THAT(verdict.rejected, ElementsAre(3, 4, 5));
  EXPECT_THAT(ScreenAll({{1, NAN}, {1, NAN}}, {3}).weights, ElementsAre(0, 0));
}

TEST(Screening, AMedianOfZeroRejectsNobody) {
  EXPECT_THAT(ScreenAll({{1, 0}, {1, 5}}, {3}).weights, ElementsAre(1, 1));
}

// The norms are 1/2 and 3/2 of their mean, so the factors are in the ratio exp(log 3) : 1.
TEST(Screening, ThePenaltyLowersTheWeightOfLargeNorms) {
  EXPECT_THAT(ScreenAll({{1, 1}, {1, 3}}, {0, std::log(3.0)}).weights,
              ElementsAre(DoubleEq(1.5), DoubleEq(0.5)));
}

TEST(Screening, ASpikeExceedsBothItsOwnPastAndTheOthers) {
  constexpr NormGrade kUnusual = NormGrade::kUnusual;
  constexpr NormGrade kImplausible = NormGrade::kImplausible;
  EXPECT_THAT(FindSpikes({{1}, {11, kUnusual}}, 10), ElementsAre(false, true));
  EXPECT_THAT(FindSpikes({{0}, {11, kUnusual}}, 10), ElementsAre(false, true));
  EXPECT_THAT(FindSpikes({{1e-9}, {1}}, 10), ElementsAre(false, false));
  EXPECT_THAT(FindSpikes({{20, kUnusual}, {30, kUnusual}, {1e-9}}, 10),
              ElementsAre(false, false, false));
  EXPECT_THAT(FindSpikes({{NAN}, {11, kUnusual}}, 10), ElementsAre(true, false));
  EXPECT_THAT(FindSpikes({{1e9, kImplausible}, {1e9, kImplausible}}, 10), ElementsAre(true, true));
}

TEST(Screening, GradientsAloneCanRejectAWorker) {
  Contribution healthy{1, 1};
  healthy.sends_all = true;
  healthy.gradients = {1};
  Contribution spoiled = healthy;
  spoiled.gradients = {50, NormGrade::kUnusual};
  EXPECT_THAT(ScreenAll({healthy, spoiled}, {0, 0, /*spike_factor=*/10}).rejected, ElementsAre(1));
}

TEST(SpikeWatch, ComparesWithTheWeightsUntilItHasSeenEveryFragment) {
  SpikeWatch watch(10);
  watch.SetInnerIsSgd(true);
  watch.ExpectStepLength(1);
  watch.Accept({0.01}, {}, /*share=*/0.5);
  EXPECT_EQ(watch.GradeProgress(50, /*norm_of_weights=*/100), NormGrade::kUsual);
  EXPECT_EQ(watch.GradeProgress(5000, 100), NormGrade::kUnusual);
  watch.Accept({1}, {}, 0.5);
  EXPECT_EQ(watch.GradeProgress(9, 100), NormGrade::kUsual);
  EXPECT_EQ(watch.GradeProgress(50, 100), NormGrade::kUnusual);
  EXPECT_EQ(watch.GradeProgress(5000, 100), NormGrade::kImplausible);
}

TEST(SpikeWatch, FollowsTheLearningRateButNoDivergence) {
  SpikeWatch watch(10);
  watch.ExpectStepLength(1);
  watch.Accept({1}, {}, 1);
  watch.ExpectStepLength(100);
  for (const double norm : {100, 400, 1400}) {
    EXPECT_TRUE(watch.IsUsualProgress(norm));
    watch.Accept({norm}, {}, 1);
  }
  EXPECT_FALSE(watch.IsUsualProgress(5000));
}

// Returns a watch that has seen one interval with these norms.
SpikeWatch WatchAfter(double progress, double gradients, bool is_sgd) {
  SpikeWatch watch(10);
  watch.SetInnerIsSgd(is_sgd);
  watch.ExpectStepLength(1);
  watch.Accept({progress}, {gradients}, /*share=*/1);
  return watch;
}

TEST(SpikeWatch, TakesNoReferenceFromTurnsWithoutGradients) {
  const SpikeWatch watch = WatchAfter(/*progress=*/1e-5, /*gradients=*/1e-9, /*is_sgd=*/false);
  EXPECT_EQ(watch.GradeProgress(1, /*norm_of_weights=*/5), NormGrade::kUsual);
  EXPECT_EQ(watch.GradeGradients(1), NormGrade::kUsual);
  EXPECT_EQ(watch.GradeGradients(100), NormGrade::kUnusual);
}

TEST(SpikeWatch, AdmitsALevelAtItsThirdOccurrenceAndThenWatchesAgain) {
  SpikeWatch watch = WatchAfter(/*progress=*/0.1, /*gradients=*/0, /*is_sgd=*/true);
  constexpr double kWeights = 100;
  EXPECT_EQ(watch.GradeProgress(5, kWeights), NormGrade::kUsual);
  for (int rejections = 0; rejections < 2; ++rejections) {
    ASSERT_EQ(watch.GradeProgress(15, kWeights), NormGrade::kUnusual);
    watch.Reject({15, NormGrade::kUnusual}, {});
  }
  ASSERT_EQ(watch.GradeProgress(15, kWeights), NormGrade::kUsual);
  watch.Accept({15}, {}, /*share=*/1);
  EXPECT_TRUE(watch.IsUsualProgress(15));
  EXPECT_EQ(watch.GradeProgress(190, kWeights), NormGrade::kUnusual);
}

TEST(SpikeWatch, NeverAdmitsStepsThatDwarfTheWeights) {
  SpikeWatch watch = WatchAfter(/*progress=*/0.1, /*gradients=*/0, /*is_sgd=*/true);
  for (int turn = 0; turn < 10; ++turn) {
    ASSERT_EQ(watch.GradeProgress(1000, /*norm_of_weights=*/100), NormGrade::kImplausible);
    watch.Reject({1000, NormGrade::kImplausible}, {});
  }
}

}  // namespace
}  // namespace starling
