#include "experiments/prediction/advise.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cluster/cluster.h"
#include "core/config/resolve.h"
#include "core/files/json.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// 16 workers on 4 machines; a model of 100 MB in four buckets that computes 100 ms.
PredictionInput Input(double nic_gbps, double jitter) {
  PredictionInput input;
  input.workers = 16;
  input.config.set_workers(16);
  input.config.set_workers_per_node(4);
  ResolveDefaults(&input.config);
  input.cluster.set_name("made up");
  input.cluster.set_workers_per_node(4);
  input.cluster.set_node_gbps(1000);
  input.cluster.set_nic_gbps(nic_gbps);
  if (jitter > 0) {
    input.cluster.mutable_jitter()->set_distribution(Jitter::NORMAL);
    input.cluster.mutable_jitter()->set_relative(jitter);
  }
  CHECK_OK(CompleteCluster(&input.cluster));
  input.model.set_name("net");
  input.model.set_fixed_ms(100);
  for (int b = 0; b < 4; ++b) input.model.add_bucket()->set_mb(25);
  CHECK_OK(CompleteModelProfile(&input.model));
  return input;
}

std::vector<Advice> AdviceFor(const PredictionInput& input) {
  auto advice = Advise(input, 10000);
  CHECK_OK(advice.status());
  return *std::move(advice);
}

int PlaceOf(const std::vector<Advice>& advice, const std::string& topology) {
  for (size_t i = 0; i < advice.size(); ++i) {
    if (advice[i].topology == topology) return static_cast<int>(i);
  }
  ADD_FAILURE() << "no " << topology;
  return -1;
}

std::string ReasonsFor(const std::vector<Advice>& advice, const std::string& topology) {
  return absl::StrJoin(advice[PlaceOf(advice, topology)].reasons, "; ");
}

TEST(AdviseTest, AllReduceWhereNothingIsWaitedFor) {
  const PredictionInput input = Input(10000, 0);
  const auto advice = AdviceFor(input);
  EXPECT_EQ(advice[0].algorithm, "allreduce");
  EXPECT_EQ(advice[0].steps.high, 10000);
  EXPECT_THAT(ReasonsFor(advice, "none"), HasSubstr("no extra steps are needed"));
  EXPECT_THAT(ReasonsFor(advice, "none"), Not(HasSubstr("nan")));
  EXPECT_THAT(AdviceText(input, 10000, advice), HasSubstr("Take All-Reduce. On this cluster"));
}

TEST(AdviseTest, LittleTrafficWhereTheNetworkIsSlow) {
  const PredictionInput input = Input(5, 0);
  const auto advice = AdviceFor(input);
  EXPECT_EQ(advice[0].topology, "alternating_exp_ring");
  // A card of four workers: 4/2 S by one peer, S/2 by AER, and 2 (4-1)/4 S by All-Reduce.
  EXPECT_THAT(ReasonsFor(advice, "alternating_exp_ring"),
              HasSubstr("Each NIC sends 50 MB per step, 33 % of All-Reduce's 150 MB."));
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"),
              HasSubstr("Each NIC sends 200 MB per step, 1.3 times All-Reduce's 150 MB."));
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"), HasSubstr("The network is the bottleneck"));
  EXPECT_GT(PlaceOf(advice, "one_peer_exp"), PlaceOf(advice, "none"));
  EXPECT_THAT(AdviceText(input, 10000, advice),
              HasSubstr("Take gossip over alternating_exp_ring. It reaches the target sooner"));
}

TEST(AdviseTest, FewToWaitForWhereComputingTimesVary) {
  const PredictionInput input = Input(400, 0.2);
  const auto advice = AdviceFor(input);
  EXPECT_LT(PlaceOf(advice, "one_peer_exp"), PlaceOf(advice, "none"));
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"),
              HasSubstr("delays 1 other worker, and with All-Reduce it delays all 15."));
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"), HasSubstr("overlaps with compute"));
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"),
              HasSubstr("exact average in 4 steps, so training needs about 2.0 % more steps."));
}

TEST(AdviseTest, MixingTimesMakeSteps) {
  const auto advice = AdviceFor(Input(400, 0.2));
  const Advice& one_peer = advice[PlaceOf(advice, "one_peer_exp")];
  EXPECT_EQ(one_peer.mixing_steps, 4);
  EXPECT_DOUBLE_EQ(one_peer.steps.value, 10200);
  EXPECT_DOUBLE_EQ(one_peer.steps.low, 10000);
  EXPECT_DOUBLE_EQ(one_peer.steps.high, 10800);
  EXPECT_DOUBLE_EQ(one_peer.hours.value, one_peer.step.mean_ms * 10200 / 3.6e6);
  EXPECT_EQ(advice[PlaceOf(advice, "complete")].mixing_steps, 1);
  // Static and connected, so that it only converges: rho of a ring with weights 1/3 is
  // (1 + 2 cos(2 pi / 16)) / 3.
  const double rho = (1 + 2 * std::cos(2 * M_PI / 16)) / 3;
  EXPECT_NEAR(advice[PlaceOf(advice, "ring")].mixing_steps, 1 / (1 - rho * rho), 1e-9);
  EXPECT_NEAR(*advice[PlaceOf(advice, "ring")].disagreement_growth, rho, 1e-3);
  EXPECT_EQ(one_peer.disagreement_growth, 0);
}

TEST(AdviseTest, TheTextStatesTheRuleThatMakesTheSteps) {
  const PredictionInput input = Input(400, 0.2);
  const auto advice = AdviceFor(input);
  EXPECT_DOUBLE_EQ(advice[PlaceOf(advice, "complete")].steps.value, 10050);
  const std::vector<std::string> words =
      absl::StrSplit(AdviceText(input, 10000, advice), absl::ByAnyChar(" \n"), absl::SkipEmpty());
  EXPECT_THAT(absl::StrJoin(words, " "),
              HasSubstr("0.5 % more (between 0 and 2 %) for each step of mixing time. "));
}

TEST(AdviseTest, WhatDrivesTheConfigsWorkersApartComesLast) {
  PredictionInput input = Input(5, 0);
  input.config.mutable_algorithm()->set_name("d2");
  const auto advice = AdviceFor(input);
  EXPECT_TRUE(std::is_partitioned(advice.begin(), advice.end(),
                                  [](const Advice& a) { return !a.drives_apart; }));
  // A ring of 16 has the eigenvalue -1/3, at which D2 oscillates for ever.
  EXPECT_THAT(ReasonsFor(advice, "ring"),
              HasSubstr("Each mixing multiplies the consensus distance by 1.0000, so the workers "
                        "never reach consensus."));
  // D2 does not take weights that change from round to round.
  EXPECT_EQ(advice[PlaceOf(advice, "one_peer_exp")].disagreement_growth, std::nullopt);
}

// Two rounds in every sixth step, with half of each message.
TEST(AdviseTest, SwitchesOfMixing) {
  PredictionInput input = Input(5, 0);
  Mixing& mixing = *input.config.mutable_mixing();
  mixing.set_every_steps(6);
  mixing.set_rounds(2);
  mixing.mutable_compressor()->set_name("halving");
  input.compressor = {std::shared_ptr<void>(), &HalvingCompressor()};
  const auto advice = AdviceFor(input);
  // A card of four workers carries 4/2 S by one peer, and 4 * 12 S if everybody sends to everybody.
  // Of that it is half, twice in every six steps.
  EXPECT_NEAR(advice[PlaceOf(advice, "one_peer_exp")].card_mb, 200 * 0.5 * 2 / 6, 1e-9);
  EXPECT_NEAR(advice[PlaceOf(advice, "complete")].card_mb, 4800 * 0.5 * 2 / 6, 1e-9);
  EXPECT_EQ(advice[PlaceOf(advice, "one_peer_exp")].mixing_steps, 4 / 2 * 6);
  EXPECT_EQ(advice[PlaceOf(advice, "complete")].mixing_steps, 6);
  EXPECT_THAT(ReasonsFor(advice, "one_peer_exp"), HasSubstr("Compression may cost"));
  EXPECT_THAT(AdviceText(input, 10000, advice), HasSubstr("compressor."));
  // All-Reduce sums whole gradients in every step.
  const Advice& all_reduce = advice[PlaceOf(advice, "none")];
  const auto plain = AdviceFor(Input(5, 0));
  EXPECT_EQ(all_reduce.card_mb, 150);
  EXPECT_EQ(all_reduce.step.mean_ms, plain[PlaceOf(plain, "none")].step.mean_ms);
}

TEST(AdviseTest, TextIsForTerminalsAndJsonForPrograms) {
  const PredictionInput input = Input(5, 0.1);
  const auto advice = AdviceFor(input);
  const std::string text = AdviceText(input, 10000, advice);
  EXPECT_THAT(text, HasSubstr("made up: 16 workers on 4 machines, net of 100 MB\n"));
  for (absl::string_view line : absl::StrSplit(text, '\n')) EXPECT_LE(line.size(), 80) << line;
  const auto json = ParseJson(AdviceJson(advice));
  ASSERT_EQ(json.size(), advice.size());
  EXPECT_EQ(json[0]["topology"], advice[0].topology);
  EXPECT_EQ(json[0]["hours"], advice[0].hours.value);
  EXPECT_EQ(json[0]["disagreement_growth"], *advice[0].disagreement_growth);
  EXPECT_EQ(json[0]["reasons"][0], advice[0].reasons[0]);
}

TEST(AdviseTest, SaysWhatIsTooLarge) {
  PredictionInput input = Input(5, 0);
  input.workers = 1024;
  EXPECT_EQ(Advise(input, 1).status().message(),
            "1024 workers; advise takes up to 512; try predict");
}

}  // namespace
}  // namespace starling
