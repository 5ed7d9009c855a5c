#include "experiments/prediction/predict.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "core/config/resolve.h"
#include "core/registry.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/plan.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"
#include "topology/analysis/analysis.h"

namespace starling {
namespace {

// Of so many ranks, two per machine.
PredictionInput InputOf(int workers) {
  PredictionInput input;
  input.cluster.set_workers_per_node(2);
  input.cluster.set_nic_gbps(1);
  EXPECT_EQ(CompleteCluster(&input.cluster), absl::OkStatus());
  input.model.set_fixed_ms(100);
  input.model.add_bucket()->set_mb(1);
  EXPECT_EQ(CompleteModelProfile(&input.model), absl::OkStatus());
  input.workers = workers;
  ResolveDefaults(&input.config);
  return input;
}

// A compressor that nobody frees.
std::shared_ptr<const Compressor> Halving() {
  return {std::shared_ptr<void>(), &HalvingCompressor()};
}

// Trains, and counts what all workers send.
double CountedBytes(const Candidate& candidate, const std::string& algorithm,
                    const std::string& config, const PredictionInput& input, int steps) {
  const Mixing& mixing = input.config.mixing();
  TestRun run;
  run.algorithm = algorithm;
  run.config = config;
  // An algorithm that takes no topology has no use for this one.
  run.topology =
      candidate.made != nullptr ? candidate.made : TestTopologies(input.workers)[0].topology;
  run.objective = Quadratics::Heterogeneous(input.workers);
  run.every_steps = mixing.every_steps();
  run.mixing.rounds = mixing.rounds();
  run.mixing.compressor = input.compressor.get();
  run.steps = steps;
  run.type = DType::kF32;
  run.bucket_bytes = int64_t{1} << 20;  // one bucket
  const auto result = Train(run);
  EXPECT_TRUE(result.ok()) << candidate.algorithm << " over " << candidate.topology << ": "
                           << result.status();
  return result.ok() ? static_cast<double>(result->bytes_sent) : 0;
}

TEST(Predict, ADenseTopologyCountsOnlyIfTheConfigNamesIt) {
  const auto has_random_graph = [](const PredictionInput& input) {
    const std::vector<Candidate> legal = CandidatesOf(input, "gossip").legal;
    return std::any_of(legal.begin(), legal.end(),
                       [](const Candidate& one) { return one.topology == "erdos_renyi"; });
  };
  EXPECT_TRUE(has_random_graph(InputOf(64)));
  PredictionInput large = InputOf(700);
  EXPECT_FALSE(has_random_graph(large));
  large.config.clear_topology();
  large.config.mutable_topology()->set_name("erdos_renyi");
  EXPECT_TRUE(has_random_graph(large));
}

// Every algorithm really runs over every topology that it may mix over.
TEST(Predict, BytesAreWhatIsSent) {
  struct Switches {
    int every_steps, rounds;
    bool compressed;
  };
  int compared = 0;
  for (const int workers : {4, 6, 8}) {
    for (const Switches& switches : {Switches{1, 1, false}, {2, 1, false}, {1, 2, true}}) {
      PredictionInput input = InputOf(workers);
      Mixing& mixing = *input.config.mutable_mixing();
      mixing.set_every_steps(switches.every_steps);
      mixing.set_rounds(switches.rounds);
      input.layout = TestLayout(1 << 20, DType::kF32);
      double bytes = static_cast<double>(sizeof(float) * input.layout.size);
      input.model.mutable_bucket(0)->set_mb(bytes / 1e6);
      if (switches.compressed) {
        mixing.mutable_compressor()->set_name("halving");
        input.compressor = Halving();
        bytes *= MessageShare(input);
      }
      for (const Candidate& candidate : AllCandidates(input).legal) {
        SCOPED_TRACE(candidate.algorithm + " over " + candidate.topology + ", " +
                     std::to_string(workers) + " workers, " + mixing.ShortDebugString());
        const size_t order = candidate.algorithm.find('(');
        const std::string algorithm = candidate.algorithm.substr(0, order);
        PluginRef ref;
        ref.set_name(algorithm);
        const auto facts = FactsOf(ref);
        ASSERT_TRUE(facts.ok()) << facts.status();
        std::string config;
        if (order != std::string::npos) {
          config = "order: " +
                   candidate.algorithm.substr(order + 1, candidate.algorithm.size() - order - 2);
        }
        size_t rounds = candidate.made != nullptr ? PeriodOf(*candidate.made).size() : 1;
        if (facts->exchange.bytes) {
          config = "start_step: 0";  // powersgd sends whole gradients before,
          rounds = 2;                // and then two sides of each matrix in turn.
        }
        const int steps = static_cast<int>(rounds * switches.every_steps);
        // The first and the last step of a run may send less than those between them.
        const double counted = CountedBytes(candidate, algorithm, config, input, 2 * steps) -
                               CountedBytes(candidate, algorithm, config, input, steps);
        const auto table = PredictAll(input, {candidate}, OptionsFor(workers, 1));
        ASSERT_TRUE(table.ok()) << table.status();
        const double predicted = table->rows[0].step.sent_mb * 1e6 * workers * steps;
        if (facts->exchange.at_least) {
          EXPECT_GE(counted, predicted * (1 - 1e-6));
        } else if (facts->directed_ok) {
          // Push-sum sends its weight along, a double for each bucket of a message, if it must.
          const double with_weights = predicted * (1 + sizeof(double) / bytes);
          EXPECT_TRUE(std::abs(counted - predicted) < 1e-6 * predicted ||
                      std::abs(counted - with_weights) < 1e-6 * predicted)
              << counted << " sent, " << predicted << " predicted";
        } else {
          EXPECT_NEAR(counted, predicted, 1e-6 * predicted);
        }
        ++compared;
      }
    }
  }
  EXPECT_GT(compared, 150);
}

TEST(Predict, PlansOfAlgorithms) {
  PredictionInput input = InputOf(4);
  Mixing& mixing = *input.config.mutable_mixing();
  PluginRef gossip;
  gossip.set_name("gossip");
  const AlgorithmFacts facts = *FactsOf(gossip);
  ExchangePlan plan = ExchangePlanOf(facts, input);
  const ExchangePlan overlapped = OverlappedGossipPlan();
  EXPECT_EQ(plan.launch, overlapped.launch);
  EXPECT_EQ(plan.needed, overlapped.needed);
  EXPECT_EQ(plan.needed_steps_later, 1);
  EXPECT_FALSE(plan.everyone);
  mixing.set_every_steps(4);
  mixing.set_staleness(2);
  mixing.set_precision(Mixing::BF16);
  plan = ExchangePlanOf(facts, input);
  EXPECT_EQ(plan.exchange_every, 4);
  EXPECT_EQ(plan.needed_steps_later, 1 + 2 * 4);
  EXPECT_EQ(plan.bytes_factor, 0.5);
  mixing.set_overlap(false);
  plan = ExchangePlanOf(facts, input);
  EXPECT_FALSE(plan.overlap);
  EXPECT_EQ(plan.launch, ExchangePlan::Launch::kStepEnd);
  PluginRef all_reduce;
  all_reduce.set_name("allreduce");
  plan = ExchangePlanOf(*FactsOf(all_reduce), InputOf(4));
  EXPECT_TRUE(plan.everyone);
  EXPECT_TRUE(plan.gradients);
  EXPECT_FALSE(plan.groups_as_edges);
  EXPECT_EQ(plan.needed_steps_later, 0);
}

TEST(Predict, SwitchesOfMixing) {
  PredictionInput input = InputOf(4);
  input.mixing_interval = 2.5;
  input.compressor = Halving();  // for one bucket of 1 MB
  input.config.mutable_mixing()->set_rounds(3);
  PluginRef ref;
  ref.set_name("gossip");
  ExchangePlan plan = ExchangePlanOf(*FactsOf(ref), input);
  EXPECT_EQ(plan.exchange_every, 2.5);
  EXPECT_EQ(plan.rounds, 3);
  EXPECT_TRUE(plan.groups_as_edges);
  EXPECT_EQ(plan.bytes_factor, 0.5);
  input.config.mutable_train()->set_sync_seconds(2.05);  // Steps take 100 ms.
  EXPECT_EQ(ExchangePlanOf(*FactsOf(ref), input).exchange_every, 21);
  input.config.mutable_train()->set_sync_seconds(0.05);
  EXPECT_EQ(ExchangePlanOf(*FactsOf(ref), input).exchange_every, 2);
  input.config.mutable_train()->set_sync_seconds(1e9);
  EXPECT_EQ(ExchangePlanOf(*FactsOf(ref), input).exchange_every, 1000);
  input.config.mutable_train()->clear_sync_seconds();
  const std::vector<std::string> left_out = AllCandidates(input).left_out;
  EXPECT_EQ(std::count(left_out.begin(), left_out.end(),
                       "algorithm osgp: it takes neither mixing.compressor nor mixing.rounds"),
            1);
  // Gradients are averaged in every step and at once, whatever the switches say.
  ref.set_name("allreduce");
  plan = ExchangePlanOf(*FactsOf(ref), input);
  EXPECT_EQ(plan.exchange_every, 1);
  EXPECT_EQ(plan.rounds, 1);
  EXPECT_TRUE(plan.groups_as_edges);
  EXPECT_EQ(plan.bytes_factor, 0.5);
  // What all are compared with stays whole.
  EXPECT_FALSE(AllReducePlanOf(input).groups_as_edges);
  EXPECT_EQ(AllReducePlanOf(input).bytes_factor, 1);
}

TEST(Predict, CandidatesThatDoNotFitSayWhy) {
  const Candidates candidates = AllCandidates(InputOf(6));
  const auto has = [&](const std::string& line) {
    return std::find(candidates.left_out.begin(), candidates.left_out.end(), line) !=
           candidates.left_out.end();
  };
  const auto legal = [&](const std::string& algorithm, const std::string& topology) {
    return std::any_of(candidates.legal.begin(), candidates.legal.end(), [&](const Candidate& c) {
      return c.algorithm == algorithm && c.topology == topology;
    });
  };
  EXPECT_TRUE(legal("gossip", "ring"));
  EXPECT_TRUE(legal("gossip(ATC)", "ring"));
  EXPECT_TRUE(legal("allreduce", "none"));
  EXPECT_FALSE(legal("gossip", "one_peer_exp"));  // of 6
  EXPECT_FALSE(legal("d2", "one_peer_ring"));
  EXPECT_TRUE(has("algorithm d2 over exponential: it needs weights that are symmetric"));
  EXPECT_TRUE(
      has("algorithm dssfn: its steps solve for layers, and no profile says how long that takes"));
  EXPECT_TRUE(
      has("algorithm ist: each worker trains a thinner model than the one that is profiled"));
  EXPECT_TRUE(
      has("algorithm d2 over base_graph, one_peer_ring, random_regular, sun: it needs weights "
          "that are equal in all rounds"));
  EXPECT_TRUE(
      has("topology hypercube: topology \"hypercube\" needs a power of two workers, not 6; "
          "nearest: 4 or 8"));
}

TEST(Predict, TableAgainstAllReduce) {
  const PredictionInput input = InputOf(8);
  const auto table = PredictAll(input, AllCandidates(input).legal, OptionsFor(8, 1));
  ASSERT_TRUE(table.ok()) << table.status();
  EXPECT_EQ(table->bound_ms, 100);
  EXPECT_NEAR(table->most_speedup, table->all_reduce.mean_ms / 100, 1e-12);
  for (const PredictedRow& row : table->rows) {
    EXPECT_NEAR(row.speedup, table->all_reduce.mean_ms / row.step.mean_ms, 1e-12);
    EXPECT_LE(row.speedup, table->most_speedup * (1 + 1e-9));
    EXPECT_TRUE(row.algorithm != "allreduce" || row.speedup == 1);
  }
  EXPECT_TRUE(std::is_sorted(table->rows.begin(), table->rows.end(),
                             [](const PredictedRow& a, const PredictedRow& b) {
                               return a.step.mean_ms < b.step.mean_ms;
                             }));
}

}  // namespace
}  // namespace starling
