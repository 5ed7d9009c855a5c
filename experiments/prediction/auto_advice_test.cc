#include "experiments/prediction/auto_advice.h"

#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "cluster/cluster.h"
#include "cluster/method_choice.h"
#include "core/config/text.h"
#include "core/files/json.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// A matrix of 400 MB in four buckets, with steps of 60 + 120 + 20 ms.
PlannedJob MachinesAt(int machines, int gpus, double gbps) {
  PlannedJob planned;
  planned.workers = machines * gpus;
  planned.run_steps = 10'000;
  planned.cluster.set_workers_per_node(gpus);
  planned.cluster.set_nic_gbps(gbps);
  planned.cluster.set_node_gbps(1000);
  planned.cluster.set_collective(ClusterSpec::RING);
  CHECK_OK(CompleteCluster(&planned.cluster));
  CHECK_OK(
      ParseText("fixed_ms: 180 update_ms: 20 "
                "loop { on_gpu: true tensor { shape: [10000, 10000] } } "
                "bucket { mb: 100 } bucket { mb: 100 } bucket { mb: 100 } bucket { mb: 100 }",
                "model", &planned.model));
  CHECK_OK(CompleteModelProfile(&planned.model));
  TensorInfo matrix;
  matrix.shape = {10'000, 10'000};
  planned.layout = MakeLayout({matrix}, INT64_MAX, 4);
  return planned;
}

AutoAdvice AdviceFor(const PlannedJob& planned) {
  const auto advice = AdviseOnAuto(planned);
  CHECK_OK(advice.status());
  return *advice;
}

AutoCandidate ChosenFor(const PlannedJob& planned) {
  const AutoAdvice advice = AdviceFor(planned);
  return advice.candidates[advice.chosen];
}

std::string TextFor(const PlannedJob& planned) {
  return AutoAdviceText(planned, AdviceFor(planned));
}

TEST(AutoAdvice, AModelOfWhichOnlyTheSizeIsKnownCompressesLikeMatrices) {
  PlannedJob planned = MachinesAt(4, 8, 0.1);
  const AutoAdvice of_matrix = AdviceFor(planned);
  planned.layout = Layout();
  const AutoAdvice advice = AdviceFor(planned);
  for (size_t i = 0; i < advice.candidates.size(); ++i) {
    EXPECT_NEAR(advice.candidates[i].step_ms / of_matrix.candidates[i].step_ms, 1, 0.02);
  }
}

PlannedJob ShardedAt(int machines, int gpus, double gbps) {
  PlannedJob planned = MachinesAt(machines, gpus, gbps);
  planned.is_sharded = true;
  return planned;
}

TEST(AutoAdvice, AShardedJobOnASlowLinkTakesTheTimeOfItsBytes) {
  const AutoAdvice advice = AdviceFor(ShardedAt(4, 8, 0.1));
  const double model_ms = advice.steps_to_send * 200;
  ASSERT_TRUE(advice.without_replicas);
  EXPECT_NEAR(advice.without_replicas->step_ms / model_ms, 3 * 31.0 / 32, 0.01);
  EXPECT_NEAR(advice.candidates[0].step_ms / model_ms, 2 * 3.0 / 4, 0.01);
  EXPECT_NEAR(advice.candidates[1].step_ms / model_ms, 3.0 / 4, 0.01);
  EXPECT_EQ(advice.candidates[advice.chosen].method, "all-reduce in 2 bits");
  EXPECT_FALSE(advice.candidates.back().interval);
}

TEST(AutoAdvice, AShardedJobStaysExactOnAFastLinkOrOneMachine) {
  EXPECT_THAT(TextFor(ShardedAt(4, 8, 400)), HasSubstr("It stays with exact all-reduce"));
  EXPECT_THAT(TextFor(ShardedAt(1, 8, 1)), Not(HasSubstr("FSDP2")));
  PlannedJob unequal = ShardedAt(2, 8, 1);
  unequal.workers = 12;
  EXPECT_THAT(AdviseOnAuto(unequal).status().message(), HasSubstr("12 is no multiple of 8"));
}

TEST(AutoAdvice, IsWhatTheChooserMakesOfTheSameMeasurement) {
  JobMeasurement job;
  job.step_ms.assign(4, 200);
  job.may_idle.assign(4, false);
  job.node = {0, 0, 1, 1};
  job.ms_per_mb = 8 / 0.05;
  job.model_mb = 400;
  job.run_steps = 10'000;
  job.overlap_share = 90.0 / 200;
  job.last_bucket_share = 0.25;
  job.buckets = 4;
  LocalSteps recipe;
  recipe.fragments = 16;
  const ModelSize two_bits{1e8, 4, 1e2 * 2.25 / 8, true};
  const MethodChoice expected = ChooseMethod(job, CandidatesOfAuto(job, two_bits, recipe));

  const AutoAdvice advice = AdviceFor(MachinesAt(2, 2, 0.05));
  EXPECT_EQ(advice.chosen, expected.chosen);
  ASSERT_EQ(advice.candidates.size(), expected.predictions.size());
  for (size_t i = 0; i < advice.candidates.size(); ++i) {
    EXPECT_EQ(advice.candidates[i].method, expected.predictions[i].method);
    // The message also holds the sizes of the rows.
    EXPECT_NEAR(advice.candidates[i].speedup / expected.predictions[i].speedup, 1, 2e-3);
  }
  EXPECT_EQ(advice.candidates.back().interval, expected.predictions.back().timetable->interval);
}

TEST(AutoAdvice, HidesAllButTheLastBucketOnAFastLink) {
  EXPECT_NEAR(ChosenFor(MachinesAt(2, 1, 100)).step_ms, 200 + 8, 1e-6);
  EXPECT_NEAR(AdviceFor(MachinesAt(2, 1, 1)).candidates[0].step_ms, 60 + 30 + 3200 + 20, 1e-6);
}

TEST(AutoAdvice, FollowsTheLink) {
  EXPECT_THAT(TextFor(MachinesAt(4, 4, 400)), HasSubstr("It stays with exact all-reduce, because"));
  EXPECT_THAT(TextFor(MachinesAt(8, 2, 40)), HasSubstr("It changes to all-reduce in bfloat16."));
  EXPECT_THAT(TextFor(MachinesAt(16, 1, 8)), HasSubstr("It changes to all-reduce in 4 bits."));
  EXPECT_THAT(TextFor(MachinesAt(4, 4, 0.2)), HasSubstr("It changes to local steps"));
  EXPECT_GT(ChosenFor(MachinesAt(4, 4, 0.02)).interval, ChosenFor(MachinesAt(4, 4, 0.2)).interval);
}

TEST(AutoAdvice, SaysInHowManyStepsTheLinkSendsTheModel) {
  EXPECT_NEAR(AdviceFor(MachinesAt(2, 1, 8)).steps_to_send, 400.0 / 200, 1e-9);
  EXPECT_THAT(TextFor(MachinesAt(4, 2, 32)), HasSubstr("takes as long as 0.50 steps"));
}

TEST(AutoAdvice, StaysExactOnOneMachine) {
  PlannedJob planned = MachinesAt(1, 8, 1);
  planned.cluster.set_node_gbps(0.1);
  EXPECT_EQ(ChosenFor(planned).method, kExactMethod);
  EXPECT_THAT(TextFor(planned), HasSubstr("exact all-reduce on one machine"));
  EXPECT_DOUBLE_EQ(ChosenFor(MachinesAt(1, 1, 1)).speedup, 1);
}

TEST(AutoAdvice, CountsASlowWorkerAndTheCompressionOnCpus) {
  const PlannedJob usual = MachinesAt(2, 1, 0.2);
  PlannedJob slow = usual;
  slow.cluster.add_slow_worker()->set_factor(2);
  EXPECT_GT(ChosenFor(slow).step_ms, 2 * 180 + 20);
  PlannedJob on_cpus = usual;
  on_cpus.model.mutable_loop()->set_on_gpu(false);
  EXPECT_GT(ChosenFor(on_cpus).interval, ChosenFor(usual).interval);
}

TEST(AutoAdvice, SaysWhatItExtrapolatesAndAssumes) {
  EXPECT_THAT(TextFor(MachinesAt(16, 1, 1)), Not(HasSubstr("extrapolated")));
  EXPECT_THAT(TextFor(MachinesAt(16, 1, 1)), Not(HasSubstr("GPUs")));
  PlannedJob planned = MachinesAt(17, 1, 1);
  planned.model.clear_loop();
  CHECK_OK(CompleteModelProfile(&planned.model));
  EXPECT_EQ(ChosenFor(planned).speedup, ChosenFor(MachinesAt(17, 1, 1)).speedup);
  const std::string text = TextFor(planned);
  EXPECT_THAT(text, HasSubstr("extrapolated"));
  EXPECT_THAT(text, HasSubstr("GPUs"));
  for (const absl::string_view line : absl::StrSplit(text, '\n')) EXPECT_LE(line.size(), 80);
}

TEST(AutoAdvice, JsonHasTheChoiceAndAllCandidates) {
  const PlannedJob planned = MachinesAt(4, 4, 0.2);
  const Json json = Json::parse(AutoAdviceJson(AdviceFor(planned)));
  EXPECT_EQ(json["method"], kRecipeMethod);
  EXPECT_EQ(json["interval"], *ChosenFor(planned).interval);
  EXPECT_EQ(json["extrapolated"], false);
  ASSERT_EQ(json["candidates"].size(), 7);
  EXPECT_TRUE(json["candidates"][0]["interval"].is_null());
  EXPECT_EQ(json["candidates"].back()["speedup"], json["speedup"]);
}

TEST(AutoAdvice, RefusesAStepThatTakesNoTime) {
  PlannedJob planned = MachinesAt(2, 1, 1);
  planned.model.set_fixed_ms(0);
  planned.model.set_update_ms(0);
  EXPECT_THAT(std::string(AdviseOnAuto(planned).status().message()), HasSubstr("--compute_ms"));
}

}  // namespace
}  // namespace starling
