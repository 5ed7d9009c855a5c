#include "cluster/method_choice.h"

#include <string>
#include <utility>
#include <vector>

#include "cluster/closed_forms.h"
#include "cluster/recursion.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// GPT-2 with steps of 178 ms.
JobMeasurement NodesAt(int nodes, int gpus, double gbps) {
  JobMeasurement job;
  for (int process = 0; process < nodes * gpus; ++process) {
    job.step_ms.push_back(178);
    job.may_idle.push_back(false);
    job.node.push_back(process / gpus);
  }
  job.ms_per_mb = 8 / gbps;
  job.model_mb = 496;
  job.run_steps = 10'000;
  return job;
}

std::vector<MethodCandidate> CandidatesFor(const JobMeasurement& job, double item_bytes = 4) {
  LocalSteps recipe;
  recipe.fragments = 16;
  return CandidatesOfAuto(job, {124e6, item_bytes, 16, true}, recipe);
}

MethodPrediction Winner(const JobMeasurement& job, const std::vector<MethodCandidate>& candidates) {
  const MethodChoice choice = ChooseMethod(job, candidates);
  return choice.predictions[choice.chosen];
}

std::string MethodAt(int nodes, int gpus, double gbps) {
  const JobMeasurement job = NodesAt(nodes, gpus, gbps);
  return Winner(job, CandidatesFor(job)).method;
}

MethodCandidate WithSpeedup(double speedup, bool is_local = false) {
  return [=](const JobMeasurement&) {
    MethodPrediction prediction;
    prediction.method = "fake";
    prediction.speedup = speedup;
    if (is_local) prediction.timetable.emplace();
    return prediction;
  };
}

TEST(MethodChoice, FollowsTheLink) {
  EXPECT_EQ(MethodAt(4, 4, 100), kExactMethod);
  EXPECT_EQ(MethodAt(4, 4, 40), kBfloat16Method);
  EXPECT_EQ(MethodAt(16, 1, 8), "all-reduce in 4 bits");
  EXPECT_EQ(MethodAt(4, 4, 0.1), kRecipeMethod);
}

TEST(MethodChoice, StaysExactOnOneNode) { EXPECT_EQ(MethodAt(1, 8, 1), kExactMethod); }

TEST(MethodChoice, OffersNoBfloat16ToA16BitModel) {
  const JobMeasurement job = NodesAt(2, 2, 10);
  EXPECT_EQ(CandidatesFor(job, 2)[1](job).bits, 8);
}

int ChosenOf(const std::vector<double>& widths, double local_steps, int running = 0) {
  std::vector<MethodCandidate> candidates;
  candidates.reserve(widths.size() + 1);
  for (const double speedup : widths) candidates.push_back(WithSpeedup(speedup));
  candidates.push_back(WithSpeedup(local_steps, /*is_local=*/true));
  return ChooseMethod(NodesAt(2, 8, 400), candidates, running).chosen;
}

TEST(MethodChoice, StaysExactUnlessAWidthIsATwentiethSooner) {
  EXPECT_EQ(ChosenOf({0.96, 1}, 0), 0);
  EXPECT_EQ(ChosenOf({0.94, 1}, 0), 1);
  EXPECT_EQ(ChosenOf({0.94, 0.96, 1, 1.005, 0.9}, 0), 2);
}

TEST(MethodChoice, LocalStepsMustBeATenthSoonerThanEveryWidth) {
  EXPECT_EQ(ChosenOf({0.5, 0.91, 0.6}, 1), 1);
  EXPECT_EQ(ChosenOf({0.5, 0.89, 0.6}, 1), 3);
  EXPECT_EQ(ChosenOf({0.89, 0.91}, 1), 0);
}

TEST(MethodChoice, ARunningWidthStaysUntilAnotherIsClearlyBetter) {
  EXPECT_EQ(ChosenOf({0.5, 1, 0.98}, 0, /*running=*/2), 2);
  EXPECT_EQ(ChosenOf({0.5, 1, 0.97}, 0, /*running=*/2), 1);
  EXPECT_EQ(ChosenOf({0.96, 1}, 0, /*running=*/1), 1);
  EXPECT_EQ(ChosenOf({0.98, 1}, 0, /*running=*/1), 0);
}

TEST(MethodChoice, ASlowerLinkNeverGetsMoreBitsOrFewerBuckets) {
  JobMeasurement job = NodesAt(2, 1, 1);
  job.step_ms.assign(2, 20);
  job.model_mb = 4;
  const ModelSize model{1e6, 4, 0.13, false};
  std::vector<MethodCandidate> widths = CandidatesOfAuto(job, model, {});
  widths.pop_back();
  int bits = 8;
  double bucket_mb = 4;
  for (job.ms_per_mb = 8; job.ms_per_mb < 300; job.ms_per_mb *= 1.5) {
    const int next_bits = Winner(job, widths).bits;
    const double next_bucket_mb = QuantizedCandidate(4, model)(job).bucket_mb;
    EXPECT_LE(next_bits, std::exchange(bits, next_bits));
    EXPECT_LE(next_bucket_mb, std::exchange(bucket_mb, next_bucket_mb));
  }
  EXPECT_LT(bits, 4);
  job.ms_per_mb = 4;
  EXPECT_GT(QuantizedCandidate(4, model)(job).bucket_mb, 1);
  job.may_merge_buckets = false;
  EXPECT_EQ(QuantizedCandidate(4, model)(job).bucket_mb, 0);
}

TEST(MethodChoice, OnlyGpusMergeQuantizedBucketsBeyondDdps) {
  JobMeasurement job = NodesAt(4, 8, 100);
  job.model_mb = 5600;
  job.buckets = 224;
  const double on_gpus = QuantizedCandidate(4, {1.4e9, 4, 390, true})(job).bucket_mb;
  EXPECT_GT(on_gpus, 100);
  EXPECT_LE(on_gpus, 200);
  EXPECT_LE(QuantizedCandidate(4, {1.4e9, 4, 390, false})(job).bucket_mb, 25);
}

TEST(MethodChoice, AWaitInsideTheNodesCountsAgainstLocalSteps) {
  JobMeasurement job = NodesAt(2, 4, 0.1);
  EXPECT_EQ(Winner(job, CandidatesFor(job)).method, kRecipeMethod);
  job.node_time_share = 0.95;
  EXPECT_NE(Winner(job, CandidatesFor(job)).method, kRecipeMethod);
}

TEST(MethodChoice, OverheadSlowsEveryMethodButNotOneProcessAlone) {
  JobMeasurement job = NodesAt(2, 1, 1000);
  const std::vector<MethodCandidate> candidates = CandidatesFor(job);
  const MethodChoice without = ChooseMethod(job, candidates);
  job.overhead_ms = 178;
  const MethodChoice with = ChooseMethod(job, candidates);
  for (size_t method = 0; method < candidates.size(); ++method) {
    const MethodPrediction& slowed = with.predictions[method];
    EXPECT_NEAR(slowed.goodput, 178 / slowed.step_ms, 1e-12) << slowed.method;
    const MethodPrediction& fast = without.predictions[method];
    EXPECT_NEAR(slowed.speedup / fast.speedup, fast.step_ms / (fast.step_ms + 178), 0.05);
  }
}

TEST(MethodChoice, LocalStepsSaveTheWorkOfAllReduceUnlessTheNodesNeedIt) {
  const auto added_ms = [](int processes_per_node) {
    JobMeasurement job = NodesAt(2, processes_per_node, 1000);
    const std::vector<MethodCandidate> candidates = CandidatesFor(job);
    const double exact_ms = candidates.front()(job).step_ms;
    const double local_ms = candidates.back()(job).step_ms;
    job.all_reduce_work_ms = 30;
    job.reducer_ms = 20;
    EXPECT_NEAR(candidates.front()(job).step_ms - exact_ms, 50, 1e-9);
    return candidates.back()(job).step_ms - local_ms;
  };
  EXPECT_EQ(added_ms(1), 0);
  EXPECT_NEAR(added_ms(2), 50, 5);
}

TEST(MethodChoice, ANodeHasThePaceOfItsSlowestProcess) {
  JobMeasurement job = NodesAt(2, 4, 100);
  const MethodPrediction equal = CandidatesFor(job).back()(job);
  job.step_ms[1] = 2 * 178;
  const MethodPrediction unequal = CandidatesFor(job).back()(job);
  EXPECT_GT(unequal.step_ms, 2 * 178);
  EXPECT_LT(unequal.speedup, 0.6 * equal.speedup);
}

TEST(MethodChoice, MoreThanEightNodesGetAtLeastThreeBits) {
  for (const int nodes : {8, 9}) {
    const JobMeasurement job = NodesAt(nodes, 1, 1);
    const std::vector<MethodCandidate> candidates = CandidatesFor(job);
    EXPECT_EQ(candidates[candidates.size() - 2](job).bits, nodes == 8 ? 2 : 3);
  }
}

TEST(MethodChoice, ManyNodesBearALongWaitBeforeTheyTakeTheRecipe) {
  const auto method_at_wait = [](int nodes, double wait_in_steps) {
    JobMeasurement job = NodesAt(nodes, 1, 1);
    job.ms_per_mb = job.MsPerMbFromWait(wait_in_steps * 178, 1);
    return Winner(job, CandidatesFor(job, /*item_bytes=*/2)).method;
  };
  EXPECT_NE(method_at_wait(16, 2), kRecipeMethod);
  EXPECT_EQ(method_at_wait(16, 60), kRecipeMethod);
}

TEST(MethodChoice, SaysWhenItExtrapolates) {
  for (const int nodes : {16, 17}) {
    const JobMeasurement job = NodesAt(nodes, 1, 0.1);
    for (const MethodPrediction& one : ChooseMethod(job, CandidatesFor(job)).predictions) {
      EXPECT_EQ(one.is_extrapolated, nodes > 16) << one.method;
    }
  }
}

TEST(JobMeasurement, ASmallRemainderDoesNotHideTheBucketBeforeIt) {
  const auto exposed_share = [](const std::vector<double>& sizes) {
    JobMeasurement job = NodesAt(2, 1, 400);
    job.SetBuckets(sizes);
    return job.AllReduceWaitMs(1) / (job.model_mb * job.ms_per_mb);
  };
  EXPECT_DOUBLE_EQ(exposed_share({33, 33, 33, 1}), 0.33);
  EXPECT_DOUBLE_EQ(exposed_share({50, 10, 40}), 0.4);
  EXPECT_DOUBLE_EQ(exposed_share({7}), 1);
}

TEST(JobMeasurement, WaitsAsTheClosedFormDoesAndTellsTheRateFromThat) {
  for (const double gbps : {1.0, 50.0, 400.0}) {
    JobMeasurement job = NodesAt(2, 2, gbps);
    StepWork work;
    work.forward_ms = 178.0 / 3;
    work.backward_ms.assign(8, 178.0 / 12);
    work.mb.assign(8, 1.5 * 496 / 8);
    EXPECT_NEAR(178 + job.AllReduceWaitMs(1), AllReduceStepMs(work, {0, job.ms_per_mb}), 1e-9);
    job.latency_ms = 3;
    EXPECT_NEAR(job.MsPerMbFromWait(job.AllReduceWaitMs(0.5), 0.5), job.ms_per_mb, 1e-12);
  }
}

}  // namespace
}  // namespace starling
