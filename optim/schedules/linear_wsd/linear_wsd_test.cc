#include <string>
#include <vector>

#include "core/create_from_text.h"
#include "gtest/gtest.h"
#include "optim/schedule.h"
#include "optim/testing/schedule_conformance.h"

namespace starling {
namespace {

std::vector<ScheduleCase> LinearCases() {
  constexpr Schedule::Context kRun{/*steps=*/100, /*steps_per_epoch=*/10};
  const std::string wsd =
      "warmup { steps: 7 factor: 0.1 exact_start: true } decay_steps: 23 final_factor: 0.1 ";
  return {
      {"Linear", "linear", "", kRun, {{0, 1}, {25, 0.75}, {99, 0.01}, {100, 0}, {500, 0}}},
      {"LinearAfterWarmup",
       "linear",
       "warmup { steps: 20 factor: 0 } final_factor: 0.2",
       kRun,
       {{0, 0.05}, {19, 1}, {20, 1}, {60, 0.6}, {100, 0.2}, {500, 0.2}}},
      {"WarmupAllTheWay",
       "linear",
       "warmup { steps: 200 factor: 0 }",
       kRun,
       {{99, 0.5}, {199, 1}, {200, 0}}},
      {"Wsd", "wsd", "shape: LINEAR", kRun, {{0, 1}, {80, 1}, {85, 0.75}, {90, 0.5}, {100, 0}}},
      {"WsdSquareRoot",
       "wsd",
       "warmup { epochs: 1 factor: 0 } decay_share: 0.4 shape: ONE_MINUS_SQRT",
       kRun,
       {{4, 0.5}, {10, 1}, {60, 1}, {70, 0.5}, {100, 0}}},
      {"WsdDecaysOnlyAfterTheWarmup",
       "wsd",
       "warmup { steps: 90 factor: 0 }",
       kRun,
       {{89, 1}, {90, 1}, {95, 0.5}}},

      // From get_linear_schedule_with_warmup and get_wsd_schedule of transformers 5.27.
      {"TransformersLinear",
       "linear",
       "warmup { steps: 7 factor: 0 exact_start: true }",
       kRun,
       {{0, 0.0},
        {3, 0.42857142857142855},
        {6, 0.8571428571428571},
        {7, 1.0},
        {8, 0.989247311827957},
        {99, 0.010752688172043012},
        {100, 0.0}}},
      {"TransformersWsd",
       "wsd",
       wsd,
       kRun,
       {{0, 0.1},
        {6, 0.8714285714285713},
        {7, 1.0},
        {77, 1.0},
        {78, 0.9958086757163488},
        {99, 0.10419132428365116},
        {100, 0.1}}},
      {"TransformersWsdLinear",
       "wsd",
       wsd + "shape: LINEAR",
       kRun,
       {{0, 0.1},
        {6, 0.8714285714285713},
        {7, 1.0},
        {77, 1.0},
        {78, 0.9608695652173913},
        {99, 0.13913043478260867},
        {100, 0.1}}},
      {"TransformersWsdSqrt",
       "wsd",
       wsd + "shape: ONE_MINUS_SQRT",
       kRun,
       {{0, 0.1},
        {6, 0.8714285714285713},
        {7, 1.0},
        {77, 1.0},
        {78, 0.8123370273486328},
        {99, 0.11978263554071367},
        {100, 0.1}}},
  };
}

INSTANTIATE_TEST_SUITE_P(Linear, ScheduleConformanceTest, testing::ValuesIn(LinearCases()),
                         ScheduleCaseName);

TEST(LinearTest, MustKnowTheLengthOfTheRun) {
  EXPECT_EQ(CreateFromText<Schedule>("linear", "", {0, 10}).status().message(),
            "schedule \"linear\" must know the length of the run; set train.epochs or "
            "train.max_steps");
}

}  // namespace
}  // namespace starling
