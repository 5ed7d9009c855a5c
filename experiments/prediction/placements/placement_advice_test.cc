#include "experiments/prediction/placements/placement_advice.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cluster/cluster.h"
#include "core/config/resolve.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/prediction/placements/pipeline_prediction.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

// A model of 5.2 GB in 8 stages, which computes for 32 seconds in all, on 64 workers.
PredictionInput Input(const std::string& cluster, Pipeline::Schedule schedule) {
  PredictionInput input;
  input.workers = 64;
  input.config.set_workers(64);
  input.config.mutable_pipeline()->set_stages(8);
  input.config.mutable_pipeline()->set_schedule(schedule);
  input.config.mutable_train()->set_micro_batches(61);
  input.config.mutable_train()->set_max_steps(1);
  input.config.mutable_algorithm()->set_name("allreduce");
  ResolveDefaults(&input.config);
  auto loaded = LoadCluster(cluster);
  CHECK_OK(loaded.status());
  input.cluster = *std::move(loaded);
  input.model.set_name("gpt");
  input.model.set_fixed_ms(32000);
  input.model.set_activation_mb(1.25e5 * 2024 * 2 / (1 << 30) * 1e3);
  input.model.add_bucket()->set_mb(5200);
  CHECK_OK(CompleteModelProfile(&input.model));
  return input;
}

// The search for a placement takes seconds, so the cases share its results.
const absl::StatusOr<PlacementAdvice>& AdviceFor(const std::string& cluster,
                                                 Pipeline::Schedule schedule) {
  static auto* const known =
      new std::map<std::pair<std::string, int>, absl::StatusOr<PlacementAdvice>>;
  const auto [entry, is_new] = known->try_emplace({cluster, schedule});
  if (is_new) entry->second = AdvisePlacements(Input(cluster, schedule));
  return entry->second;
}

const JudgedPlacement& Find(const PlacementAdvice& advice, const std::string& name) {
  const auto found = std::find_if(advice.judged.begin(), advice.judged.end(),
                                  [&](const JudgedPlacement& p) { return p.name == name; });
  CHECK(found != advice.judged.end()) << name;
  return *found;
}

// The times are those of cluster/pipeline/step_time_test.cc, with sums and with shared cards.
TEST(PlacementAdvice, RanksByTheScheduleOfTheConfig) {
  for (const Pipeline::Schedule schedule : {Pipeline::ONE_F_ONE_B, Pipeline::GPIPE}) {
    const auto& advice = AdviceFor("dtfm_3_four_regions", schedule);
    ASSERT_TRUE(advice.ok()) << advice.status();
    const JudgedPlacement& in_order = Find(*advice, "in_order");
    EXPECT_NEAR(in_order.cost.total(), 34.80, 5e-3);
    EXPECT_NEAR(in_order.one_f_one_b_ms, 14216, 10);
    EXPECT_NEAR(in_order.gpipe_ms, 10405, 10);
    EXPECT_TRUE(std::is_sorted(advice->judged.begin(), advice->judged.end(),
                               [&](const JudgedPlacement& a, const JudgedPlacement& b) {
                                 return schedule == Pipeline::GPIPE
                                            ? a.gpipe_ms < b.gpipe_ms
                                            : a.one_f_one_b_ms < b.one_f_one_b_ms;
                               }));
    EXPECT_THAT(advice->left_out,
                UnorderedElementsAre(HasSubstr("\"exhaustive\" tries everything for up to 10"),
                                     HasSubstr("\"ravnest\" must know how much memory")));
  }
}

TEST(PlacementAdvice, RandomKnowsNothingOfTheNetworkAsInARealRun) {
  const auto& near = AdviceFor("dtfm_0_data_center", Pipeline::GPIPE);
  const auto& far = AdviceFor("dtfm_3_four_regions", Pipeline::GPIPE);
  ASSERT_TRUE(near.ok() && far.ok());
  EXPECT_EQ(Find(*near, "random").replicas, Find(*far, "random").replicas);
}

// What is written beside a simulated run is what advice says.
TEST(PlacementAdvice, PredictsARunOfThePipeline) {
  const PredictionInput input = Input("dtfm_0_data_center", Pipeline::GPIPE);
  const auto step = PredictPipeline(input, InOrder(64, 8));
  ASSERT_TRUE(step.ok()) << step.status();
  EXPECT_NEAR(step->mean_ms, 7075.78, 0.1);
  EXPECT_DOUBLE_EQ(step->compute_ms, 4000);
  EXPECT_EQ(step->regime, Regime::kCommunicationBound);
}

TEST(PlacementAdvice, TextIsForTerminalsAndJsonForPrograms) {
  const PredictionInput input = Input("dtfm_3_four_regions", Pipeline::ONE_F_ONE_B);
  const auto& advice = AdviceFor("dtfm_3_four_regions", Pipeline::ONE_F_ONE_B);
  ASSERT_TRUE(advice.ok()) << advice.status();
  const std::string text = PlacementAdviceText(input, *advice);
  EXPECT_THAT(text, HasSubstr("dtfm_3_four_regions: 64 workers, gpt of 5200 MB in 8 stages\n"));
  EXPECT_THAT(text, HasSubstr("    stages 0-7: 2 each in virginia, oregon, california, ohio\n"));
  EXPECT_THAT(absl::StrReplaceAll(text, {{"\n       ", " "}}),
              HasSubstr("Take placement \"dtfm\", with which a step takes 14.22 s. With "
                        "schedule: GPIPE it takes 10.40 s, if"));
  for (absl::string_view line : absl::StrSplit(text, '\n')) EXPECT_LE(line.size(), 80) << line;
  const Json json = ParseJson(PlacementAdviceJson(*advice));
  ASSERT_EQ(json.size(), advice->judged.size());
  EXPECT_EQ(json[0]["placement"], advice->judged[0].name);
  EXPECT_EQ(json[0]["cost_seconds"], advice->judged[0].cost.total());
  EXPECT_EQ(json[0]["replicas"][7][7], advice->judged[0].replicas[7][7]);
}

TEST(PlacementAdvice, NamesMachinesWhereThereAreNoSites) {
  const PredictionInput input = Input("dtfm_0_data_center", Pipeline::GPIPE);
  const auto& advice = AdviceFor("dtfm_0_data_center", Pipeline::GPIPE);
  ASSERT_TRUE(advice.ok()) << advice.status();
  EXPECT_THAT(PlacementAdviceText(input, *advice),
              HasSubstr("    stages 0-7: 1 each on machines 0-7\n"));
}

TEST(PlacementAdvice, AsksForTheActivations) {
  PredictionInput input = Input("dtfm_0_data_center", Pipeline::GPIPE);
  input.model.clear_activation_mb();
  EXPECT_EQ(
      AdvisePlacements(input).status(),
      absl::InvalidArgumentError("nothing says how much a stage hands to the next one; say "
                                 "activation_mb in the profile of the model, and --model=FILE"));
  input = Input("dtfm_0_data_center", Pipeline::GPIPE);
  input.workers = 60;
  EXPECT_EQ(AdvisePlacements(input).status(),
            absl::InvalidArgumentError("pipeline.stages is 8, which does not divide 60 workers"));
}

}  // namespace
}  // namespace starling
