#include "optim/testing/algorithm_conformance.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/create_from_text.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/engine.h"
#include "optim/membership.h"
#include "topology/analysis/traffic.h"

namespace starling {
namespace {

constexpr int64_t kOneTensor = 1;     // bucket_bytes that make a bucket of every tensor,
constexpr int64_t kSome = 600;        // ... of some,
constexpr int64_t kEverything = 1e6;  // ... and one of all
constexpr char kMovesTheAverage[] = "does not claim to keep the average";

AlgorithmFacts FactsOf(const AlgorithmCase& algorithm) {
  const auto made = CreateFromText<Algorithm>(algorithm.plugin, algorithm.config);
  CHECK_OK(made);
  return (*made)->facts();
}

TestRun RunOf(const AlgorithmCase& algorithm, const NamedTopology& topology) {
  TestRun run;
  run.algorithm = algorithm.plugin;
  run.config = algorithm.config;
  run.topology = topology.topology;
  run.objective = Quadratics::Heterogeneous(topology.topology->size());
  run.mixing = algorithm.mixing;
  return run;
}

// Those that the algorithm is made for.
std::vector<NamedTopology> Fitting(const AlgorithmCase& algorithm,
                                   const std::vector<NamedTopology>& topologies) {
  const AlgorithmFacts needs = FactsOf(algorithm);
  std::vector<NamedTopology> fitting;
  for (const NamedTopology& named : topologies) {
    const TopologyFacts has = named.topology->facts();
    if (needs.needs_symmetric && !has.symmetric) continue;
    if (needs.needs_static && has.period != 1) continue;
    if (!has.columns_sum_to_one || (!needs.directed_ok && !has.rows_sum_to_one)) continue;
    fitting.push_back(named);
  }
  return fitting;
}

// Registered optimizers that the algorithm takes, with their defaults.
std::vector<std::string> FittingOptimizers(const AlgorithmCase& algorithm) {
  const bool only_plain = FactsOf(algorithm).own_local_rule;
  std::vector<std::string> fitting;
  for (const std::string& name : Registry<Optimizer>::Global().Names()) {
    const auto optimizer = CreateFromText<Optimizer>(name, "");
    CHECK_OK(optimizer);
    if (!only_plain || (*optimizer)->is_plain()) fitting.push_back(name);
  }
  return fitting;
}

// `every_steps` for mixing.every_steps, where the algorithm allows that W changes.
int Every(const AlgorithmCase& algorithm, int every_steps) {
  return FactsOf(algorithm).needs_static ? 1 : every_steps;
}

// A run that fails gives NaN, which equals nothing. So do the test's later runs, without a try:
// each of them might wait for its timeout.
TestRunResult Trained(const TestRun& run) {
  if (!testing::Test::HasFatalFailure()) {
    auto result = Train(run);
    if (result.ok()) return *std::move(result);
    [&] { FAIL() << result.status(); }();
  }
  TestRunResult failed;
  failed.average.assign(kTestParameters, NAN);
  failed.x.assign(run.workers(), failed.average);
  for (auto* started :
       {&failed.started_in_begin, &failed.started_in_ready, &failed.started_in_end}) {
    started->resize(run.steps);
  }
  return failed;
}

// Workers 1 to 3 leave, 2 and 3 return: at least four workers.
TestRun WithChanges(TestRun run) {
  run.steps = 12;
  run.changes = {{3, {2}}, {6, {1, 2, 3}}, {9, {1}}};
  return run;
}

std::string Describe(const NamedTopology& topology) {
  return absl::StrCat(topology.name, " of ", topology.topology->size());
}

class UnusedOptimizer final : public Optimizer {
 public:
  double lr() const override { return 1; }
  absl::Status Start(const Layout&, DType, Place) override { return absl::OkStatus(); }
  void BeginStep() override {}
  absl::Status Update(const UpdateArgs&) override { return absl::OkStatus(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }
};

// Every run starts an engine before its first step. That of this case must refuse, with `cause`,
// once `ask` has changed its parts.
void ExpectRefusal(const AlgorithmCase& algorithm, const std::function<void(Engine::Parts*)>& ask,
                   absl::string_view cause) {
  const Layout layout = TestLayout(kOneTensor, DType::kF32);
  const auto topology = TestTopology("complete", 2);
  const absl::Status status = RunWorkers(2, 2, [&](Communicator* comm) -> absl::Status {
    Engine::Parts parts;
    parts.worker.comm = comm;
    parts.worker.layout = &layout;
    parts.worker.topology = topology.get();
    parts.worker.mixing = algorithm.mixing;
    ASSIGN_OR_RETURN(parts.algorithm,
                     CreateFromText<Algorithm>(algorithm.plugin, algorithm.config));
    parts.optimizer = std::make_unique<UnusedOptimizer>();
    ask(&parts);
    return Engine::Start(std::move(parts)).status();
  });
  EXPECT_TRUE(absl::IsInvalidArgument(status) && absl::StrContains(status.message(), cause))
      << "expected the refusal \"" << cause << "\", found " << status;
}

// These return whether the case's facts allow an option. If not, they expect its refusal.

bool TakesCompressorOrRefuses(const AlgorithmCase& algorithm) {
  const bool takes = FactsOf(algorithm).takes_compressor;
  if (takes && algorithm.mixing.staleness == 0) return true;
  ExpectRefusal(
      algorithm,
      [](Engine::Parts* parts) { parts->worker.mixing.compressor = &HalvingCompressor(); },
      takes ? "with mixing.compressor it must be 0" : "exchanges what cannot be compressed");
  return false;
}

bool TakesRoundsOrRefuses(const AlgorithmCase& algorithm) {
  const bool takes = FactsOf(algorithm).TakesRounds();
  if (takes && algorithm.mixing.staleness == 0) return true;
  ExpectRefusal(
      algorithm, [](Engine::Parts* parts) { parts->worker.mixing.rounds = 2; },
      takes ? "with mixing.rounds it must be 0" : "mixing.rounds: the algorithm");
  return false;
}

bool TakesMembershipOrRefuses(const AlgorithmCase& algorithm) {
  if (FactsOf(algorithm).takes_membership) return true;
  ExpectRefusal(
      algorithm, [](Engine::Parts* parts) { parts->worker.is_live = true; },
      "cannot continue when workers leave or return");
  return false;
}

// Workers begin differently, and nothing but mixing moves them. Layers are solved for without
// gradients, so those keep their objective.
TestRun OnlyMixing(const AlgorithmCase& algorithm, TestRun run) {
  run.x0 = run.objective.center;
  if (FactsOf(algorithm).solves_layers) return run;
  for (auto& row : run.objective.curvature) row.assign(row.size(), 0);
  return run;
}

// The part of an average that the steps from `begin` to `end` must keep. A step that solves for a
// layer replaces it, so that one is set to zero.
Matrix KeptPart(const AlgorithmCase& algorithm, std::vector<double> average, int begin, int end) {
  if (!FactsOf(algorithm).solves_layers) return {average};
  const Layout layout = TestLayout(kOneTensor, DType::kF64);
  const int layers = static_cast<int>(layout.tensors.size());
  auto first = average.begin();
  for (int layer = 0; layer < layers; first += layout.tensors[layer++].count) {
    for (int step = begin; step < end; ++step) {
      if (step % layers == layer) std::fill_n(first, layout.tensors[layer].count, 0);
    }
  }
  return {average};
}

// Checks that variants of a run give the same bits. Where bits depend on timing, it checks that
// each variant keeps the average.
class SameResult {
 public:
  SameResult(const AlgorithmCase& algorithm, const TestRun& run)
      : algorithm_(algorithm), by_bits_(FactsOf(algorithm).deterministic) {
    if (by_bits_) expected_ = Trained(run).x;
  }

  static bool IsPromisedBy(const AlgorithmCase& algorithm) {
    return FactsOf(algorithm).deterministic || FactsOf(algorithm).keeps_average;
  }

  bool From(TestRun variant) const {
    if (by_bits_) return SameBits(Trained(variant).x, expected_);
    variant = OnlyMixing(algorithm_, variant);
    variant.type = DType::kF64;
    // An optimizer may decay weights, and a worker that leaves takes its share along.
    variant.optimizer.clear();
    variant.changes.clear();
    return RelativeDifference(KeptPart(algorithm_, Trained(variant).average, 0, variant.steps),
                              KeptPart(algorithm_, MeanRow(variant.x0), 0, variant.steps)) <= 1e-12;
  }

 private:
  const AlgorithmCase& algorithm_;
  const bool by_bits_;
  Matrix expected_;
};

TEST_P(AlgorithmReferenceTest, EqualsTheDenseFormula) {
  for (int n : {1, 2, 3, 8}) {
    for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(n))) {
      TestRun run = RunOf(GetParam(), topology);
      const Matrix expected = TrainDense(run, GetParam().reference);
      for (int64_t bucket_bytes : {kOneTensor, kSome, kEverything}) {
        run.bucket_bytes = bucket_bytes;
        run.type = DType::kF64;
        EXPECT_LE(RelativeDifference(Trained(run).x, expected), 1e-12)
            << Describe(topology) << ", buckets of " << bucket_bytes << " bytes";
        run.type = DType::kF32;
        EXPECT_LE(RelativeDifference(Trained(run).x, expected), GetParam().f32_tolerance)
            << Describe(topology) << ", buckets of " << bucket_bytes << " bytes";
      }
    }
  }
}

TEST_P(AlgorithmReferenceTest, EqualsTheDenseFormulaOnEveryRegisteredTopology) {
  for (int n : {1, 2, 3, 4, 6, 8}) {
    for (const NamedTopology& topology : Fitting(GetParam(), RegisteredTopologies(n))) {
      const TestRun run = RunOf(GetParam(), topology);
      EXPECT_LE(RelativeDifference(Trained(run).x, TrainDense(run, GetParam().reference)), 1e-12)
          << Describe(topology);
    }
  }
}

TEST_P(AlgorithmReferenceTest, MixesEveryFewStepsAndInPart) {
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(4))) {
    for (int every_steps : {1, 2, 3}) {
      for (double gamma : {1.0, 0.6}) {
        TestRun run = RunOf(GetParam(), topology);
        run.every_steps = Every(GetParam(), every_steps);
        run.mixing.gamma = gamma;
        EXPECT_LE(RelativeDifference(Trained(run).x, TrainDense(run, GetParam().reference)), 1e-12)
            << Describe(topology) << ", every " << every_steps << ", gamma " << gamma;
      }
    }
  }
}

// All combinations of the switches that make messages shorter or repeat the mixing.
TEST_P(AlgorithmReferenceTest, MixesCompressedAndInSeveralRounds) {
  const bool compresses = TakesCompressorOrRefuses(GetParam());
  if (!FactsOf(GetParam()).needs_topology) {
    // It has no rounds, and its reference knows no compressor but the case's own.
    if (!compresses) return;
    TestRun run = RunOf(GetParam(), {"complete", TestTopology("complete", 4)});
    const Matrix expected = TrainDense(run, GetParam().reference);
    if (run.mixing.compressor == nullptr) run.mixing.compressor = &LosslessCompressor();
    EXPECT_LE(RelativeDifference(Trained(run).x, expected), 1e-12);
    return;
  }
  const int most_rounds = TakesRoundsOrRefuses(GetParam()) ? 3 : 1;
  if (!compresses && most_rounds == 1) return;
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(4))) {
    for (const Compressor* compressor :
         {static_cast<const Compressor*>(nullptr), &HalfValuesCompressor()}) {
      for (double memory : {1.0, 0.5, 0.0}) {
        if (compressor == nullptr ? memory != 1 : !compresses) continue;
        for (int rounds = 1; rounds <= most_rounds; ++rounds) {
          TestRun run = RunOf(GetParam(), topology);
          run.mixing.compressor = compressor;
          run.mixing.memory = memory;
          run.mixing.rounds = rounds;
          run.mixing.gamma = 0.5;
          for (int every_steps : {1, 2}) {
            run.every_steps = Every(GetParam(), every_steps);
            const Matrix expected = TrainDense(run, GetParam().reference);
            EXPECT_LE(RelativeDifference(Trained(run).x, expected), 1e-12)
                << Describe(topology) << (compressor != nullptr ? ", compressed" : "")
                << ", memory " << memory << ", " << rounds << " rounds, every " << every_steps;
          }
        }
      }
    }
  }
}

// Exact up to rounding, which division by the root of a second moment makes larger.
TEST_P(AlgorithmReferenceTest, TakesEveryRegisteredOptimizer) {
  for (const std::string& optimizer : FittingOptimizers(GetParam())) {
    for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(3))) {
      TestRun run = RunOf(GetParam(), topology);
      run.optimizer = optimizer;
      EXPECT_LE(RelativeDifference(Trained(run).x, TrainDense(run, GetParam().reference)), 1e-10)
          << optimizer << ", " << Describe(topology);
    }
  }
}

TEST_P(AlgorithmReferenceTest, EqualsTheDenseFormulaWhereWorkersLeaveAndReturn) {
  if (!TakesMembershipOrRefuses(GetParam())) return;
  std::vector<NamedTopology> topologies = TestTopologies(5);
  for (int n : {5, 6, 8}) {
    for (const NamedTopology& topology : RegisteredTopologies(n)) topologies.push_back(topology);
  }
  for (const NamedTopology& topology : Fitting(GetParam(), topologies)) {
    TestRun run = WithChanges(RunOf(GetParam(), topology));
    // Before the first step there is no state that a fresh reference would lack.
    if (!GetParam().begins_anew) run.changes = {{0, {1, 3}}};
    EXPECT_LE(RelativeDifference(Trained(run).x, TrainDense(run, GetParam().reference)), 1e-12)
        << Describe(topology);
  }
}

TEST_P(AlgorithmConformanceTest, BitsDependNeitherOnBucketsNorOnOverlap) {
  if (!SameResult::IsPromisedBy(GetParam())) GTEST_SKIP() << kMovesTheAverage;
  for (int n : {2, 5}) {
    for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(n))) {
      TestRun run = RunOf(GetParam(), topology);
      if (n == 5 && FactsOf(GetParam()).takes_membership) run = WithChanges(run);
      run.type = DType::kF32;
      run.every_steps = Every(GetParam(), n == 2 ? 1 : 2);
      const SameResult same(GetParam(), run);
      for (bool overlap : {true, false}) {
        for (int64_t bucket_bytes : {kOneTensor, kSome, kEverything}) {
          run.mixing.overlap = overlap;
          run.bucket_bytes = bucket_bytes;
          EXPECT_TRUE(same.From(run))
              << Describe(topology) << ", overlap " << overlap << ", buckets of " << bucket_bytes;
        }
      }
    }
  }
}

TEST_P(AlgorithmConformanceTest, EstimatingAndRestartingChangeNoBits) {
  if (!SameResult::IsPromisedBy(GetParam())) GTEST_SKIP() << kMovesTheAverage;
  std::vector<NamedTopology> topologies = TestTopologies(3);
  for (const NamedTopology& topology : TestTopologies(5)) topologies.push_back(topology);
  topologies = Fitting(GetParam(), topologies);
  const std::vector<std::string> optimizers = FittingOptimizers(GetParam());
  for (const NamedTopology& topology : topologies) {
    for (const std::string& optimizer : optimizers) {
      // An optimizer does not know the topology, so all pairs of them would say nothing more.
      if (&topology != &topologies.back() && optimizer != optimizers.front()) continue;
      TestRun run = RunOf(GetParam(), topology);
      if (run.workers() == 5 && FactsOf(GetParam()).takes_membership) run = WithChanges(run);
      run.type = DType::kF32;
      run.bucket_bytes = kSome;
      run.optimizer = optimizer;
      run.every_steps = Every(GetParam(), 2);
      const SameResult same(GetParam(), run);
      for (int every : {1, 3}) {
        run.estimate_every = every;
        EXPECT_TRUE(same.From(run))
            << Describe(topology) << ", estimates every " << every << ", " << optimizer;
      }
      run.estimate_every = 0;
      for (int after : {1, 4, 5, 6}) {
        run.restart_after = after;
        EXPECT_TRUE(same.From(run))
            << Describe(topology) << ", restart after " << after << ", " << optimizer;
      }
    }
  }
}

// With a compressor workers remember what the others know. That is state of the run, which an
// algorithm must show (Mixer::VisitState, ExactAverage::VisitState).
TEST_P(AlgorithmConformanceTest, CompressedMessagesKeepBitsAndSurviveARestart) {
  if (!TakesCompressorOrRefuses(GetParam())) return;
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(4))) {
    TestRun run = RunOf(GetParam(), topology);
    run.type = DType::kF32;
    run.mixing.compressor = &HalvingCompressor();
    run.mixing.gamma = 0.5;
    const Matrix expected = Trained(run).x;
    run.bucket_bytes = kEverything;
    run.mixing.overlap = false;
    EXPECT_TRUE(SameBits(Trained(run).x, expected)) << Describe(topology) << ", one bucket";
    run.restart_after = 5;
    EXPECT_TRUE(SameBits(Trained(run).x, expected)) << Describe(topology) << ", restarted";
  }
}

// Stale values change the result, or are refused. They are never ignored.
TEST_P(AlgorithmConformanceTest, HonoursOrRefusesStaleValues) {
  if (!FactsOf(GetParam()).takes_staleness) {
    return ExpectRefusal(
        GetParam(), [](Engine::Parts* parts) { parts->worker.mixing.staleness = 1; },
        "mixes no stale values");
  }
  TestRun run = RunOf(GetParam(), {"ring", TestTopology("ring", 4)});
  run.mixing = {};
  const Matrix fresh = Trained(run).x;
  run.mixing.staleness = 1;
  EXPECT_FALSE(SameBits(Trained(run).x, fresh)) << "mixing.staleness changes nothing";
}

// Without gradients nothing but mixing happens, and that keeps the average.
TEST_P(AlgorithmConformanceTest, KeepsTheAverage) {
  if (!FactsOf(GetParam()).keeps_average) GTEST_SKIP() << kMovesTheAverage;
  for (int n : {1, 2, 3, 8}) {
    std::vector<NamedTopology> topologies = TestTopologies(n);
    for (const NamedTopology& topology : RegisteredTopologies(n)) topologies.push_back(topology);
    for (const NamedTopology& topology : Fitting(GetParam(), topologies)) {
      TestRun run = OnlyMixing(GetParam(), RunOf(GetParam(), topology));
      if (FactsOf(GetParam()).solves_layers) run.steps = 2;  // which leaves two layers alone
      EXPECT_LE(RelativeDifference(KeptPart(GetParam(), Trained(run).average, 0, run.steps),
                                   KeptPart(GetParam(), MeanRow(run.x0), 0, run.steps)),
                1e-12)
          << Describe(topology);
    }
  }
}

// Where workers leave or return, and in the steps until the next time, those who are there keep the
// average of what they had, one that returns having what its neighbour had. The weights of their
// estimates add up to their number: no push-sum mass is lost.
TEST_P(AlgorithmConformanceTest, KeepsTheAverageOfThoseWhoAreThere) {
  if (!TakesMembershipOrRefuses(GetParam())) return;
  const AlgorithmFacts facts = FactsOf(GetParam());
  if (!facts.keeps_average) GTEST_SKIP() << kMovesTheAverage;
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(5))) {
    TestRun run = OnlyMixing(GetParam(), WithChanges(RunOf(GetParam(), topology)));
    // Shared state, such as an anchor, presumes what every run has: an equal start.
    if (facts.state_is_shared) run.x0.assign(run.workers(), MeanRow(run.x0));
    std::vector<Matrix> estimates(run.steps, Matrix(run.workers()));
    std::vector<std::vector<double>> weight(run.steps, std::vector<double>(run.workers()));
    run.after_step = [&](int64_t step, int worker, Algorithm* algorithm) {
      const Layout layout = TestLayout(run.bucket_bytes, run.type);
      Arena numerator(layout.size, run.type);
      RETURN_IF_ERROR(algorithm->Quiesce());
      RETURN_IF_ERROR(algorithm->Estimate(numerator.buffer(), &weight[step][worker]));
      std::vector<double>& estimate = estimates[step][worker];
      estimate.clear();
      for (const TensorInfo& tensor : layout.tensors) {
        for (double value : numerator.buffer().Slice(tensor.offset, tensor.count).as<double>()) {
          estimate.push_back(value / weight[step][worker]);
        }
      }
      return absl::OkStatus();
    };
    std::vector<std::shared_ptr<const Topology>> owned;
    const std::vector<Membership> memberships = MembershipsOf(run, &owned);
    for (size_t m = 1; m < memberships.size(); ++m) {
      TestRun until = run, next = run;
      until.steps = static_cast<int>(run.changes[m - 1].step);
      if (m < run.changes.size()) next.steps = static_cast<int>(run.changes[m].step);
      Matrix before = Trained(until).x;
      const std::vector<double> average = Trained(next).average;
      // Another run may have mixed other pairs.
      if (!facts.deterministic) before = estimates[until.steps - 1];
      if (HasFatalFailure()) return;
      Matrix kept;
      for (int rank : memberships[m].living()) {
        const bool stays = memberships[m - 1].alive[rank];
        const int giver = stays ? rank : GiverTo(rank, memberships[m - 1], memberships[m]);
        kept.push_back(before[giver]);
      }
      EXPECT_LE(RelativeDifference(KeptPart(GetParam(), average, until.steps, next.steps),
                                   KeptPart(GetParam(), MeanRow(kept), until.steps, next.steps)),
                1e-12)
          << Describe(topology) << ", change " << m;
      for (int step = until.steps; step < next.steps; ++step) {
        const double sum = std::accumulate(weight[step].begin(), weight[step].end(), 0.0);
        EXPECT_NEAR(sum, static_cast<double>(kept.size()), 1e-12) << Describe(topology);
      }
    }
  }
}

TEST_P(AlgorithmConformanceTest, EqualParametersStayEqualWhereClaimed) {
  if (!FactsOf(GetParam()).equals_mean_gradient) {
    if (FactsOf(GetParam()).takes_mean_clipping) GTEST_SKIP() << "not claimed";
    // Workers that go their own ways have no common gradient to clip.
    return ExpectRefusal(
        GetParam(), [](Engine::Parts* parts) { parts->clipping.max_norm = 1; },
        "forms no mean gradient");
  }
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(4))) {
    const TestRun run = RunOf(GetParam(), topology);
    const Matrix x = Trained(run).x;
    for (const auto& row : x) EXPECT_TRUE(SameBits({row}, {x[0]})) << Describe(topology);
    // ... also those of one that has returned, whose moments must be the others'.
    for (const std::string& optimizer : FittingOptimizers(GetParam())) {
      if (!FactsOf(GetParam()).takes_membership) break;
      TestRun run = WithChanges(RunOf(GetParam(), topology));
      run.optimizer = optimizer;
      const Matrix x = Trained(run).x;
      EXPECT_FALSE(SameBits({x[1]}, {x[0]})) << "worker 1 is not away";
      EXPECT_TRUE(SameBits({x[2]}, {x[0]})) << optimizer << ", " << Describe(topology);
    }
    // ... and are those of one worker that descends the mean objective.
    TestRun alone = run;
    alone.objective = run.objective.Mean();
    alone.topology = TestTopologies(1)[0].topology;
    EXPECT_LE(RelativeDifference({x[0]}, Trained(alone).x), 1e-12) << Describe(topology);
  }
}

// Who claims to be deterministic gives the same bits again, without a reference to hold it to. So
// does any single worker, for which no order of arrival can matter.
TEST_P(AlgorithmConformanceTest, RepeatsItselfWhereClaimed) {
  const int workers = FactsOf(GetParam()).deterministic ? 8 : 1;
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(workers))) {
    TestRun run = RunOf(GetParam(), topology);
    run.type = DType::kF32;
    EXPECT_TRUE(SameBits(Trained(run).x, Trained(run).x)) << Describe(topology);
  }
}

// Returns the bytes of a run's vectors by the facts, and those of push-sum's weights beside them.
std::pair<double, double> ClaimedBytes(const TestRun& run, const AlgorithmFacts& facts) {
  std::vector<int> everyone(run.workers());
  std::iota(everyone.begin(), everyone.end(), 0);
  const Layout layout = TestLayout(1, run.type);
  const Compressor* const compressor = run.mixing.compressor;
  double model_bytes = 0;  // in one step
  const auto bytes_in = [&](int64_t step) {
    double sum = 0;
    for (const TensorInfo& tensor : layout.tensors) {
      if (compressor != nullptr) sum += compressor->Bytes(tensor, run.type);
      if (facts.exchange.bytes) sum += facts.exchange.bytes(tensor, run.type, step);
    }
    return sum > 0 ? sum : 8.0 * static_cast<double>(layout.size);
  };
  // Every worker sends to the others of its groups, or to those that it has an edge to.
  const auto traffic = [&](const MixingRound& round) {
    if (!facts.exchange.groups_as_edges && (compressor == nullptr || compressor->summable())) {
      return TrafficOfRound(round, 2, model_bytes);
    }
    std::vector<Edge> edges;
    for (int rank = 0; rank < run.workers(); ++rank) {
      for (const Edge& edge : round.in(rank)) edges.push_back(edge);
    }
    return TrafficOfRound(MixingRound::FromEdges(run.workers(), edges), 2, model_bytes);
  };
  double predicted = 0, weights = 0;
  for (int64_t step = 0; step < run.steps; ++step) {
    model_bytes = bytes_in(step);
    for (int r = 0; r < run.mixing.rounds; ++r) {
      const MixingRound round = facts.needs_topology
                                    ? run.topology->Round(step * run.mixing.rounds + r)
                                    : MixingRound::FromGroups(run.workers(), {everyone});
      for (double bytes : traffic(round).worker_bytes) {
        predicted += facts.exchange.vectors * bytes;
        weights += bytes * sizeof(double) / model_bytes;
      }
    }
  }
  return {predicted, weights};
}

// Only a long run shows the mean of vectors with periods of their own.
void ExpectMeanTraffic(const AlgorithmCase& algorithm, const NamedTopology& topology) {
  constexpr int kLongRun = 840;  // a multiple of all periods up to 8
  TestRun run = RunOf(algorithm, topology);
  run.bucket_bytes = kEverything;
  const AlgorithmFacts facts = FactsOf(algorithm);
  AlgorithmFacts of_one_vector = facts;
  of_one_vector.exchange.vectors = 1;
  const auto [claimed, weights] = ClaimedBytes(run, facts);
  const auto sent = static_cast<double>(Trained(run).bytes_sent);
  if (std::min(std::abs(sent - claimed), std::abs(sent - claimed - weights)) <= 1e-6 * claimed)
    return;
  // A period of the topology may coincide with a vector's.
  if (facts.needs_topology && topology.topology->facts().period != 1) return;
  run.steps = kLongRun;
  const double vectors =
      static_cast<double>(Trained(run).bytes_sent) / ClaimedBytes(run, of_one_vector).first;
  // Unfinished periods and scalars account for less than this.
  EXPECT_NEAR(vectors, facts.exchange.vectors, 0.01 + 0.01 * facts.exchange.vectors)
      << "`vectors` is " << facts.exchange.vectors << ", but it sends " << absl::StrCat(vectors)
      << " per mixing, on average over " << kLongRun << " mixings on " << Describe(topology);
}

// In the middle of a run: exchanges start where the facts say, and carry what they say.
TEST_P(AlgorithmConformanceTest, SendsWhenAndWhatIsClaimed) {
  constexpr int kWorkers = 4;
  for (const NamedTopology& topology : Fitting(GetParam(), TestTopologies(kWorkers))) {
    if (GetParam().claims_mean_traffic) {
      ExpectMeanTraffic(GetParam(), topology);
      if (HasFailure() || !FactsOf(GetParam()).needs_topology) return;
      continue;
    }
    const TestRun run = RunOf(GetParam(), topology);
    const TestRunResult result = Trained(run);
    const AlgorithmFacts& facts = result.facts;
    if (!facts.deterministic) {  // Timing decides when it sends what, but not whether.
      EXPECT_EQ(result.bytes_sent > 0, facts.exchange.starts != Moment::kNever);
      continue;
    }
    for (int step = 1; step + 1 < run.steps; ++step) {
      EXPECT_EQ(result.started_in_begin[step] > 0,
                facts.exchange.starts == Moment::kStepBegin || facts.deals_units);
      if (facts.exchange.starts == Moment::kBucketReady) {
        EXPECT_GT(result.started_in_ready[step], 0);
      }
      if (facts.exchange.starts == Moment::kStepEnd) {
        EXPECT_GT(result.started_in_end[step], 0);
      }
    }
    if (facts.exchange.starts == Moment::kNever) {
      EXPECT_EQ(result.bytes_sent, 0);
      continue;
    }
    // Chance decides how many units a worker gets that it has already.
    if (facts.deals_units) continue;
    auto [predicted, weights] = ClaimedBytes(run, facts);
    // Push-sum sends one more number along, where it must.
    const auto sent = static_cast<double>(result.bytes_sent);
    const bool must_send_weights = !run.topology->facts().rows_sum_to_one;
    if (must_send_weights || (facts.directed_ok && sent > predicted)) predicted += weights;
    const std::string found = absl::StrCat("it sends ", sent, " bytes in place of ", predicted,
                                           " on ", Describe(topology));
    EXPECT_GE(sent, predicted * (1 - 1e-6)) << found;
    if (!facts.exchange.at_least) {
      EXPECT_LE(sent, predicted * (1 + 1e-6)) << found;
    }
  }
}

}  // namespace
}  // namespace starling
