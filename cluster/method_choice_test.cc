#include "cluster/method_choice.h"

#include <string>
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

MethodCandidate WithSpeedup(double speedup) {
  return [speedup](const JobMeasurement&) {
    MethodPrediction prediction;
    prediction.method = "fake";
    prediction.speedup = speedup;
    return prediction;
  };
}

TEST(MethodChoice, FollowsTheLink) {
  EXPECT_EQ(MethodAt(4, 4, 100), kExactMethod);
  EXPECT_EQ(MethodAt(4, 4, 40), kBfloat16Method);
  EXPECT_EQ(MethodAt(4, 4, 1), kRecipeMethod);
}

TEST(MethodChoice, StaysExactOnOneNode) { EXPECT_EQ(MethodAt(1, 8, 1), kExactMethod); }

TEST(MethodChoice, OffersNoBfloat16ToA16BitModel) {
  EXPECT_EQ(CandidatesFor(NodesAt(2, 2, 10), 2).size(), 2);
}

TEST(MethodChoice, AFurtherCandidateWinsOnlyIfItIsATenthSooner) {
  const JobMeasurement job = NodesAt(2, 8, 400);
  std::vector<MethodCandidate> candidates = CandidatesFor(job);
  const double exact = candidates[0](job).speedup;
  candidates.push_back(WithSpeedup(exact / 0.91));
  EXPECT_EQ(Winner(job, candidates).method, kExactMethod);
  candidates.back() = WithSpeedup(exact / 0.89);
  EXPECT_EQ(Winner(job, candidates).method, "fake");
}

TEST(MethodChoice, ItMustAlsoBeATenthSoonerThanAnEarlierWinner) {
  const JobMeasurement job = NodesAt(2, 8, 400);
  EXPECT_EQ(ChooseMethod(job, {WithSpeedup(1), WithSpeedup(1.2), WithSpeedup(1.3)}).chosen, 1);
  EXPECT_EQ(ChooseMethod(job, {WithSpeedup(1), WithSpeedup(1.05), WithSpeedup(1.12)}).chosen, 2);
}

TEST(MethodChoice, AWaitInsideTheNodesCountsAgainstLocalSteps) {
  JobMeasurement job = NodesAt(2, 4, 1);
  job.node_time_share = 0.95;
  job.bfloat16_time_share = 1;
  EXPECT_EQ(Winner(job, CandidatesFor(job)).method, kExactMethod);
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
    EXPECT_NEAR(slowed.speedup / without.predictions[method].speedup, 0.5, 0.05) << slowed.method;
  }
}

TEST(MethodChoice, LocalStepsSaveTheWorkOfAllReduceUnlessTheNodesNeedIt) {
  const auto added_ms = [](int processes_per_node) {
    JobMeasurement job = NodesAt(2, processes_per_node, 1000);
    const std::vector<MethodCandidate> candidates = CandidatesFor(job);
    const double exact_ms = candidates.front()(job).step_ms;
    const double local_ms = candidates.back()(job).step_ms;
    job.all_reduce_work_ms = 50;
    EXPECT_NEAR(candidates.front()(job).step_ms - exact_ms, 50, 1e-9);
    return candidates.back()(job).step_ms - local_ms;
  };
  EXPECT_EQ(added_ms(1), 0);
  EXPECT_NEAR(added_ms(2), 50, 5);
}

TEST(MethodChoice, ANodeHasThePaceOfItsSlowestProcess) {
  JobMeasurement job = NodesAt(2, 4, 1);
  const MethodPrediction equal = Winner(job, CandidatesFor(job));
  job.step_ms[1] = 2 * 178;
  const MethodPrediction unequal = Winner(job, CandidatesFor(job));
  EXPECT_GT(unequal.step_ms, 2 * 178);
  EXPECT_LT(unequal.speedup, 0.6 * equal.speedup);
}

TEST(MethodChoice, MoreNodesBearALongerWaitBeforeTheyTakeTheRecipe) {
  const auto method_at_wait = [](int nodes, double wait_in_steps) {
    JobMeasurement job = NodesAt(nodes, 1, 1);
    job.ms_per_mb = job.MsPerMbFromWait(wait_in_steps * 178, 1);
    return Winner(job, CandidatesFor(job, /*item_bytes=*/2)).method;
  };
  EXPECT_EQ(method_at_wait(4, 0.6), kRecipeMethod);
  EXPECT_EQ(method_at_wait(16, 0.6), kExactMethod);
  EXPECT_EQ(method_at_wait(16, 2), kRecipeMethod);
}

TEST(MethodChoice, SaysWhenItExtrapolates) {
  for (const int nodes : {16, 17}) {
    const JobMeasurement job = NodesAt(nodes, 1, 0.1);
    for (const MethodPrediction& one : ChooseMethod(job, CandidatesFor(job)).predictions) {
      EXPECT_EQ(one.is_extrapolated, nodes > 16) << one.method;
    }
  }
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
