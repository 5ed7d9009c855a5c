#include "optim/round_conditions.h"

#include <cmath>
#include <memory>
#include <numeric>
#include <vector>

#include "absl/algorithm/container.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/engine_run.h"

namespace starling {
namespace {

constexpr int kWorkers = 6;

// Tells what `rank` of a TestRun draws.
std::unique_ptr<RoundConditions> DrawsOf(const ConditionOptions& options, int rank = 0) {
  Worker worker;
  worker.id = rank;
  worker.count = kWorkers;
  worker.seed = TestRun().seed;
  return std::make_unique<RoundConditions>(options, worker);
}

TestRunResult Under(const ConditionOptions& options, const TestRun& run) {
  return TrainEngines(run, [&](Engine::Parts* parts) { parts->conditions = options; }).value();
}

TestRun RunOf(const std::string& algorithm, const std::string& topology = "complete") {
  TestRun run = RunOver(TestTopology(topology, kWorkers), algorithm, "");
  if (algorithm == "gossip") run.config = "order: ATC";
  run.optimizer_config = "momentum: 0.5";
  run.bucket_bytes = 1;
  return run;
}

// Returns what the workers send in place of the rows of x. Noise is left to its own test.
Matrix Sent(const ConditionOptions& options, const std::vector<int>& sampled, const Matrix& x) {
  Matrix honest, sent = x;
  for (const int rank : sampled) {
    if (!options.IsAttacker(rank)) honest.push_back(x[rank]);
  }
  for (const int rank : options.attackers) {
    for (int64_t k = 0; k < kTestParameters; ++k) {
      if (options.forgery == Forgery::kSignFlip) sent[rank][k] *= -options.scale;
    }
    if (options.forgery != Forgery::kALittleIsEnough) continue;
    sent[rank] = MeanRow(honest);
    for (int64_t k = 0; k < kTestParameters; ++k) {
      double squares = 0;
      for (const auto& row : honest) squares += std::pow(row[k] - sent[rank][k], 2);
      sent[rank][k] -= options.scale * std::sqrt(squares / static_cast<double>(honest.size() - 1));
    }
  }
  return sent;
}

// Heavy-ball steps of the sampled workers, and in each round `mix` of what they have.
template <typename Mix>
Matrix Dense(const ConditionOptions& options, const TestRun& run, Mix mix) {
  Matrix x(kWorkers, std::vector<double>(kTestParameters, 1));
  Matrix m(kWorkers, std::vector<double>(kTestParameters, 0));
  const auto draws = DrawsOf(options);
  for (int step = 0; step < run.steps; ++step) {
    const int64_t round = step / run.every_steps;
    const std::vector<int> sampled = draws->Sampled(round);
    for (const int rank : sampled) {
      for (int64_t k = 0; k < kTestParameters; ++k) {
        m[rank][k] = 0.5 * m[rank][k] + run.objective.Gradient(rank, k, x[rank][k]);
        x[rank][k] -= run.lr(step) * m[rank][k];
      }
    }
    if ((step + 1) % run.every_steps == 0) x = mix(round, x, Sent(options, sampled, x));
  }
  return x;
}

Matrix DenseGossip(const ConditionOptions& options, const TestRun& run) {
  return Dense(options, run, [&](int64_t round, const Matrix& x, const Matrix& sent) {
    const MixingRound w = run.topology->Round(round);
    Matrix mixed = x;
    for (int to = 0; to < kWorkers; ++to) {
      const auto draws = DrawsOf(options, to);
      const auto lost = draws->Restrict(w, round).lost;
      const auto is_there = [&](int rank) { return draws->IsSampled(round, rank); };
      const auto members = static_cast<double>(absl::c_count_if(w.group(to), is_there));
      for (const Edge& edge : w.in(to)) {
        if (edge.from == to || !is_there(to) || !is_there(edge.from)) continue;
        if (absl::c_linear_search(lost, edge.from)) continue;
        for (int64_t k = 0; k < kTestParameters; ++k) {
          mixed[to][k] +=
              (members > 0 ? 1 / members : edge.weight) * (sent[edge.from][k] - x[to][k]);
        }
      }
    }
    return mixed;
  });
}

const ConditionOptions kSampling{3}, kLoss{0, 0.4}, kBoth{4, 0.4};
const ConditionOptions kSignFlip{0, 0, {1, 4}, Forgery::kSignFlip, 0.5};
const ConditionOptions kCollusion{5, 0.2, {1, 4}, Forgery::kALittleIsEnough, 1.5};

TEST(RoundConditionsTest, DrawsHaveTheRatesThatTheOptionsSay) {
  constexpr int kRounds = 4000;
  const auto draws = DrawsOf({2, 0.25});
  const auto lossy = DrawsOf({0, 0.25});
  const MixingRound complete = TestTopology("complete", kWorkers)->Round(0);
  std::vector<double> sampled(kWorkers);
  double lost = 0, counted = 0;
  for (int round = 0; round < kRounds; ++round) {
    ASSERT_EQ(draws->Sampled(round).size(), 2u);
    ASSERT_FALSE(draws->Counted(round).empty());
    for (const int rank : draws->Sampled(round)) sampled[rank] += 1.0 / kRounds;
    lost += static_cast<double>(lossy->Restrict(complete, round).lost.size());
    counted += static_cast<double>(lossy->Counted(round).size());
  }
  for (const double share : sampled) EXPECT_NEAR(share, 2.0 / kWorkers, 0.03);
  EXPECT_NEAR(lost / kRounds / (kWorkers - 1), 0.25, 0.015);
  EXPECT_NEAR(counted / kRounds / kWorkers, 0.75, 0.015);
  draws->SetMembers({1, 3, 5});
  for (const int rank : draws->Sampled(kRounds - 1)) EXPECT_EQ(rank % 2, 1);
}

TEST(RoundConditionsTest, GossipTakesTheOwnVectorForOneThatIsMissing) {
  for (const char* topology : {"ring", "directed_ring", "complete", "pairs"}) {
    for (const ConditionOptions& options : {kSampling, kLoss, kBoth, kSignFlip, kCollusion}) {
      TestRun run = RunOf("gossip", topology);
      // In an all-reduce an attacker cannot keep its own message from itself.
      const bool all_reduces = !run.topology->Round(0).groups().empty() && !options.message_loss;
      if (options.forges() && all_reduces) continue;
      run.every_steps = 2;
      EXPECT_LE(RelativeDifference(Under(options, run).x, DenseGossip(options, run)), 1e-12)
          << topology << ", " << options.sampled_workers << " sampled, loss "
          << options.message_loss;
    }
  }
}

TEST(RoundConditionsTest, AnAverageIsOverTheVectorsThatArrive) {
  for (const ConditionOptions& options : {kSampling, kLoss, kBoth, kSignFlip, kCollusion}) {
    TestRun run = RunOf("local_sgd");
    run.config = "average_parameters: true";
    run.every_steps = 2;
    const auto draws = DrawsOf(options);
    const Matrix expected =
        Dense(options, run, [&](int64_t round, const Matrix&, const Matrix& sent) {
          Matrix arrived;
          for (const int rank : draws->Counted(round)) arrived.push_back(sent[rank]);
          return Matrix(kWorkers, MeanRow(arrived));
        });
    EXPECT_LE(RelativeDifference(Under(options, run).x, expected), 1e-12);
    run.config = "";  // The mean of the pseudo-gradients is the same.
    if (!options.forges()) {
      EXPECT_LE(RelativeDifference(Under(options, run).x, expected), 1e-12);
    }
  }
}

TEST(RoundConditionsTest, AllReduceKeepsUnsampledWorkersEqual) {
  for (const Compressor* compressor :
       {static_cast<const Compressor*>(nullptr), &HalvingCompressor()}) {
    TestRun run = RunOf("allreduce");
    run.mixing.compressor = compressor;
    const Matrix x = Under(kBoth, run).x;
    EXPECT_TRUE(SameBits(x, Matrix(kWorkers, x[0])));
    EXPECT_GT(RelativeDifference(x, Under({}, run).x), 0.01);
  }
}

TEST(RoundConditionsTest, UnsampledWorkersSendNothingAndLostMessagesCount) {
  const auto models = [](const ConditionOptions& options, const TestRun& run) {
    const Layout layout = TestLayout(1, DType::kF64);
    return static_cast<double>(Under(options, run).bytes_sent) / (8.0 * layout.size * run.steps);
  };
  EXPECT_EQ(models({}, RunOf("allreduce")), 2 * (kWorkers - 1));
  EXPECT_EQ(models({2}, RunOf("allreduce")), 2 + (kWorkers - 2));
  EXPECT_EQ(models({2}, RunOf("gossip")), 2);
  EXPECT_EQ(models(kLoss, RunOf("gossip", "ring")), 2 * kWorkers);
  EXPECT_EQ(models(kCollusion, RunOf("gossip", "ring")), models({5}, RunOf("gossip", "ring")));
}

TEST(RoundConditionsTest, NoiseHasItsDeviationAndNoBitDependsOnBucketsOrOverlap) {
  const ConditionOptions noise{0, 0, {2}, Forgery::kNoise, 3};
  TestRun run = RunOf("gossip", "directed_ring");
  run.steps = 1;
  const Matrix attacked = Under(noise, run).x, plain = Under({}, run).x;
  double squares = 0;
  for (int64_t k = 0; k < kTestParameters; ++k)
    squares += std::pow(attacked[3][k] - plain[3][k], 2);
  EXPECT_NEAR(std::sqrt(squares / kTestParameters), 3 * 0.5, 0.25);  // The edge has weight 1/2.
  EXPECT_TRUE(SameBits({attacked[2]}, {plain[2]}));

  run.steps = 6;
  run.config = "order: AWC";
  for (const ConditionOptions& options : {noise, kCollusion}) {
    TestRun other = run;
    other.bucket_bytes = 1 << 20;
    other.mixing.overlap = false;
    EXPECT_TRUE(SameBits(Under(options, run).x, Under(options, other).x));
  }
}

}  // namespace
}  // namespace starling
