#include <algorithm>
#include <condition_variable>
#include <cstdint>
#include <limits>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "core/create_from_text.h"
#include "core/files/file_io.h"
#include "core/random/random.h"
#include "core/status.h"
#include "core/test_sample.h"
#include "gtest/gtest.h"
#include "optim/membership.h"
#include "optim/take_step.h"
#include "optim/testing/algorithm_conformance.h"
#include "optim/testing/algorithm_testing.h"
#include "topology/graph.h"
#include "topology/topology.h"

namespace starling {
namespace {

// Answers are differences that one worker adds and the other one subtracts. So the average is kept
// exactly, even if they travel in few bits.
std::vector<AlgorithmCase> Cases() {
  AlgorithmCase narrow{"Narrow", "ad_psgd", ""};
  narrow.mixing.precision = DType::kBF16;
  return {{"Default", "ad_psgd", ""}, {"BetweenSteps", "ad_psgd", "background: false"}, narrow};
}

INSTANTIATE_TEST_SUITE_P(AdPsgd, AlgorithmConformanceTest, testing::ValuesIn(Cases()),
                         AlgorithmCaseName);
// What a step does depends on who has answered by then, so there is no formula for all at once.
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(AlgorithmReferenceTest);

constexpr int kParameters = 2;

// What a worker has done, and when.
struct Event {
  enum Kind { kAsks, kAnswers, kSteps };
  Kind kind;
  double seconds;
  int worker;
  int other = -1;                   // whom it asks or answers
  std::vector<double> update = {};  // lr d of a step
};

// One worker that minimizes 1/2 sum_k a_k (x_k - c_k)^2 with sgd, and keeps a diary. The problem is
// that of optim/testing/golden_problem.h.
class Player {
 public:
  Player(Communicator* comm, const Topology* topology, double gamma) : comm_(comm) {
    TensorInfo tensor;
    tensor.name = "x";
    tensor.shape = {kParameters};
    layout_ = MakeLayout({tensor}, /*bucket_bytes=*/1, sizeof(double));
    x_ = Arena(layout_.size, DType::kF64);
    g_ = Arena(layout_.size, DType::kF64);
    for (int k = 0; k < kParameters; ++k) x()[k] = (k + 1) / 10.0;
    worker_.id = comm->rank();
    worker_.count = comm->size();
    worker_.comm = comm;
    worker_.topology = topology;
    worker_.layout = &layout_;
    worker_.mixing.gamma = gamma;
  }

  absl::Status Start(const std::string& algorithm, const std::string& config) {
    ASSIGN_OR_RETURN(optimizer_, CreateFromText<Optimizer>("sgd", ""));
    ASSIGN_OR_RETURN(algorithm_, CreateFromText<Algorithm>(algorithm, config));
    worker_.optimizer = optimizer_.get();
    return algorithm_->Start(worker_, x_.buffer(), g_.buffer());
  }

  // Takes a step whose gradient takes `seconds` to compute.
  absl::Status Step(bool mixes, double seconds) {
    StepInfo info;
    info.step = info.round = steps_++;
    info.mixes = mixes;
    info.lr = info.lr_max = 0.1;
    const double begin = comm_->clock().NowSeconds();
    return TakeStep(algorithm_.get(), info, [&](HandOverBucket hand_over) -> absl::Status {
      waited_ += comm_->clock().NowSeconds() - begin;
      NoteMessages();
      for (int part = 1; seconds > 0 && part <= 4; ++part) {  // The recorder keeps few exchanges.
        comm_->clock().SleepUntil(begin + seconds * part / 4);
        NoteMessages();
      }
      Event event{Event::kSteps, comm_->clock().NowSeconds(), worker_.id};
      for (int k = 0; k < kParameters; ++k) {
        const double a = 0.5 + 0.25 * ((worker_.id + 2 * k) % 5);
        const double c = (3 * worker_.id + 5 * k) % 7 - 3.0;
        g_.buffer().as<double>()[k] = a * (x()[k] - c);
        event.update.push_back(info.lr * a * (x()[k] - c));
      }
      diary_.push_back(std::move(event));
      return hand_over(0);
    });
  }

  absl::Status Quiesce() {
    RETURN_IF_ERROR(algorithm_->Quiesce());
    NoteMessages();
    return absl::OkStatus();
  }

  absl::Span<double> x() const { return x_.buffer().as<double>(); }
  const std::vector<Event>& diary() const { return diary_; }
  int64_t steps() const { return steps_; }
  double waited() const { return waited_; }  // in seconds, when steps began

 private:
  // Whoever asks also receives, and whoever answers only sends.
  void NoteMessages() {
    for (const ExchangeRecord& record : comm_->recorder().Records()) {
      if (record.number < next_record_) continue;
      EXPECT_EQ(record.number, next_record_) << "the recorder has dropped exchanges";
      next_record_ = record.number + 1;
      if (record.bytes_out <= 1) continue;  // An invitation has one byte.
      diary_.push_back({record.receives > 0 ? Event::kAsks : Event::kAnswers,
                        record.begin_seconds,
                        worker_.id,
                        record.first_peer,
                        {}});
    }
  }

  Communicator* comm_;
  Layout layout_;
  Arena x_, g_;
  Worker worker_;
  std::unique_ptr<Optimizer> optimizer_;
  std::unique_ptr<Algorithm> algorithm_;
  std::vector<Event> diary_;
  int64_t steps_ = 0, next_record_ = 0;
  double waited_ = 0;
};

std::vector<double> ValuesOf(const Player& player) {
  return {player.x().begin(), player.x().begin() + kParameters};
}

std::shared_ptr<const Topology> GraphOf(int workers, const UndirectedEdges& edges) {
  return std::make_shared<PeriodicTopology>(
      workers, std::vector<MixingRound>{MetropolisRound(workers, edges)}, TopologyFacts());
}

std::shared_ptr<const Topology> Ring(int workers) {
  UndirectedEdges edges;
  for (int i = 0; i < workers; ++i) AddEdge(i, (i + 1) % workers, &edges);
  return GraphOf(workers, edges);
}

// Four workers on a ring take steps in a given order. The values were computed elsewhere, once with
// messages and once as products of matrices.
TEST(AdPsgd, HasTheValuesOfAKnownSequence) {
  struct Turn {
    int worker;
    bool asks;
  };
  const std::vector<Turn> turns = {{0, true},  {2, true},  {1, false}, {0, true},
                                   {0, false}, {2, false}, {1, false}, {3, false},
                                   {2, true},  {0, false}, {1, false}, {2, false}};
  const Matrix expected = {{-0.401405625, 0.73802},
                           {0.34066015625, -0.2034609375},
                           {0.842863125, 0.268904375},
                           {-0.1053125, 0.1255}};
  const auto ring = Ring(4);
  std::mutex mutex;
  std::condition_variable ended;
  size_t next = 0;
  const auto backend = CreateFromText<Backend>("threads", "", {4, 1, /*cores=*/4});
  ASSERT_TRUE(backend.ok()) << backend.status();
  EXPECT_EQ((*backend)->Run([&](Communicator* comm) -> absl::Status {
    Player player(comm, ring.get(), /*gamma=*/1);
    RETURN_IF_ERROR(player.Start("ad_psgd", "background: false"));
    for (size_t i = 0; i < turns.size(); ++i) {
      if (turns[i].worker != comm->rank()) continue;
      std::unique_lock<std::mutex> lock(mutex);
      ended.wait(lock, [&] { return next == i; });
      RETURN_IF_ERROR(player.Step(turns[i].asks, /*seconds=*/0));
      ++next;
      ended.notify_all();
    }
    RETURN_IF_ERROR(player.Quiesce());
    for (int k = 0; k < kParameters; ++k) {
      EXPECT_NEAR(player.x()[k], expected[comm->rank()][k], 1e-15) << comm->rank();
    }
    return absl::OkStatus();
  }),
            absl::OkStatus());
}

// Workers of different speed, in virtual time.
struct World {
  std::shared_ptr<const Topology> topology;
  std::vector<double> step_seconds = {};  // of each worker
  double latency = 0.001;                 // of a message, in seconds
  double gamma = 1;
  int every_steps = 1;
  int laps = 1;
  double lap_seconds = 60;
  int64_t lap_steps = std::numeric_limits<int64_t>::max();  // if a lap ends earlier
  uint64_t seed = 1;
  double jitter = 0.3;  // A step takes up to this share longer.
  std::string config = {};
};

struct Outcome {
  Matrix x;
  std::vector<Event> events;  // of all workers, the earliest first
  double share = 0;           // steps made, of those that the workers would make if each were alone
  double waited = 0;          // by all workers, in seconds
};

Outcome Play(const World& world, const std::string& algorithm = "ad_psgd") {
  const int n = world.topology->size();
  const std::string cluster = absl::StrCat(testing::TempDir(), "/cluster.textproto");
  CHECK_OK(WriteFileAtomically(
      cluster, absl::StrCat("name: \"test\" hop_latency_us: ", world.latency * 1e6)));
  const auto backend =
      CreateFromText<Backend>("sim", absl::StrCat("cluster: \"", cluster, "\""), {n, 1});
  CHECK_OK(backend);
  Outcome outcome;
  outcome.x.resize(n);
  double made = 0, possible = 0;
  const auto play = [&](Communicator* comm) -> absl::Status {
    Player player(comm, world.topology.get(), world.gamma);
    RETURN_IF_ERROR(player.Start(algorithm, world.config));
    Random random(StreamKey(world.seed, Purpose::kTest, comm->rank(), 0));
    const double seconds = world.step_seconds[comm->rank()];
    for (int lap = 0; lap < world.laps; ++lap) {
      const double end = comm->clock().NowSeconds() + world.lap_seconds;
      for (int64_t step = 0; step < world.lap_steps && comm->clock().NowSeconds() < end; ++step) {
        const bool mixes = (player.steps() + 1) % world.every_steps == 0;
        RETURN_IF_ERROR(player.Step(mixes, seconds * (1 + world.jitter * random.Uniform())));
      }
      RETURN_IF_ERROR(player.Quiesce());
    }
    outcome.x[comm->rank()] = ValuesOf(player);
    outcome.events.insert(outcome.events.end(), player.diary().begin(), player.diary().end());
    outcome.waited += player.waited();
    made += static_cast<double>(player.steps());
    possible += comm->clock().NowSeconds() / (seconds * (1 + world.jitter / 2));
    return absl::OkStatus();
  };
  EXPECT_EQ((*backend)->Run(play), absl::OkStatus());
  outcome.share = made / possible;
  std::stable_sort(outcome.events.begin(), outcome.events.end(),
                   [](const Event& a, const Event& b) { return a.seconds < b.seconds; });
  return outcome;
}

// AD-PSGD as published, X <- W_k X - lr G. W_k averages a pair at the moment of its answer. What
// the worker that asked has done since then comes after the average.
Matrix Published(const std::vector<Event>& events, int workers, double gamma) {
  Matrix x(workers, {0.1, 0.2});
  std::vector<std::optional<std::vector<double>>> since(workers);
  for (const Event& event : events) {
    if (event.kind == Event::kAsks) since[event.worker].emplace(kParameters);
    for (int k = 0; k < kParameters; ++k) {
      double& own = x[event.worker][k];
      if (event.kind == Event::kSteps) {
        if (since[event.worker]) {
          (*since[event.worker])[k] += event.update[k];
        } else {
          own -= event.update[k];
        }
      }
      if (event.kind == Event::kAnswers) {
        double& other = x[event.other][k];
        const double half = gamma / 2 * (own - other);
        own -= half;
        other += half - (*since[event.other])[k];
      }
    }
    if (event.kind == Event::kAnswers) since[event.other].reset();
  }
  return x;
}

int64_t Count(const Outcome& outcome, Event::Kind kind) {
  return std::count_if(outcome.events.begin(), outcome.events.end(),
                       [&](const Event& event) { return event.kind == kind; });
}

TEST(AdPsgd, IsThePublishedRecursionInRandomWorlds) {
  int64_t meetings = 0;
  const int worlds = Repetitions(100);
  for (int seed = 1; seed <= worlds; ++seed) {
    Random random(StreamKey(seed, Purpose::kTest, /*worker=*/0, /*step=*/1));
    const int n = 2 + static_cast<int>(random.Below(10));
    UndirectedEdges edges;
    for (int i = 1; i < n; ++i) AddEdge(i, static_cast<int>(random.Below(i)), &edges);
    for (int i = 0; i < n; ++i) AddEdge(i, static_cast<int>(random.Below(n)), &edges);
    World world{GraphOf(n, edges)};
    for (int i = 0; i < n; ++i) world.step_seconds.push_back(0.2 + 3 * random.Uniform());
    world.latency = 0.001 + 2 * random.Uniform();
    world.gamma = 0.5 + 0.5 * random.Uniform();
    world.every_steps = 1 + static_cast<int>(random.Below(3));
    world.laps = 2;
    world.lap_seconds = 15;
    world.seed = seed;
    world.config = seed % 3 == 0 ? "background: false" : "";
    const Outcome outcome = Play(world);
    EXPECT_LE(RelativeDifference(outcome.x, Published(outcome.events, n, world.gamma)), 1e-12)
        << "world " << seed;
    EXPECT_EQ(outcome.waited, 0) << "world " << seed;
    meetings += Count(outcome, Event::kAnswers);
  }
  EXPECT_GT(meetings, worlds * 10);
}

std::vector<std::shared_ptr<const Topology>> Graphs() {
  UndirectedEdges first_in_centre, last_in_centre, complete;
  for (int i = 1; i < 8; ++i) {
    AddEdge(0, i, &first_in_centre);
    AddEdge(7, i - 1, &last_in_centre);
    for (int j = 0; j < i; ++j) AddEdge(i, j, &complete);
  }
  return {Ring(2),
          Ring(5),
          Ring(8),
          GraphOf(8, first_in_centre),
          GraphOf(8, last_in_centre),
          GraphOf(8, complete)};
}

TEST(AdPsgd, AveragesOncePerStepThatMixesOnAnyGraph) {
  for (const auto& graph : Graphs()) {
    for (const double jitter : {0.0, 0.3}) {
      for (const int every_steps : {1, 4}) {
        World world{graph, std::vector<double>(graph->size(), 1.0)};
        world.jitter = jitter;
        world.every_steps = every_steps;
        world.lap_steps = 24;
        const Outcome outcome = Play(world);
        // An invitation in the last step is declined if the neighbour has ended its lap.
        const int64_t steps = Count(outcome, Event::kSteps) / every_steps;
        const int64_t averages = Count(outcome, Event::kAnswers);
        EXPECT_LE(averages, steps);
        EXPECT_GE(averages, steps - (jitter > 0 ? 2 * graph->size() : 0))
            << graph->size() << " workers, jitter " << jitter << ", every " << every_steps;
      }
    }
  }
}

TEST(AdPsgd, ASlowWorkerAnswersWhileItComputes) {
  World world{Ring(4), {1, 4, 1, 1}};
  const Outcome outcome = Play(world);
  EXPECT_GE(Count(outcome, Event::kAnswers), Count(outcome, Event::kSteps) - 4);
}

TEST(AdPsgd, UsesEveryEdgeWhereMessagesTakeLongerThanSteps) {
  for (const auto& graph : Graphs()) {
    World world{graph, std::vector<double>(graph->size(), 1.0)};
    world.latency = 2;
    world.lap_seconds = 400;
    UndirectedEdges used;
    for (const Event& event : Play(world).events) {
      if (event.kind == Event::kAnswers) AddEdge(event.worker, event.other, &used);
    }
    const MixingRound round = graph->Round(0), found = MetropolisRound(graph->size(), used);
    for (int worker = 0; worker < graph->size(); ++worker) {
      EXPECT_EQ(found.in(worker).size(), round.in(worker).size()) << "worker " << worker;
    }
  }
}

// Real threads race for each other's messages, over many short laps.
TEST(AdPsgd, KeepsTheAverageOnThreads) {
  for (const auto& graph : Graphs()) {
    TestRun run;
    run.algorithm = "ad_psgd";
    run.topology = graph;
    run.objective = Quadratics::Heterogeneous(graph->size());
    run.x0 = run.objective.center;
    for (auto& row : run.objective.curvature) row.assign(row.size(), 0);
    run.steps = 200;
    run.estimate_every = 7;
    const auto trained = Train(run);
    ASSERT_TRUE(trained.ok()) << trained.status();
    EXPECT_LE(RelativeDifference({MeanRow(trained->x)}, {MeanRow(run.x0)}), 1e-12);
  }
}

TEST(AdPsgd, RepeatsItselfInVirtualTime) {
  World world{Ring(5), {1, 2, 0.7, 1.3, 1}};
  world.laps = 3;
  const Matrix x = Play(world).x;
  EXPECT_TRUE(SameBits(Play(world).x, x));
  world.seed = 2;
  EXPECT_FALSE(SameBits(Play(world).x, x));
}

// One of 16 workers is four times slower. Laps of 60 s end when the last worker has ended its step.
TEST(AdPsgd, ASlowWorkerSlowsNobodyDown) {
  World world{Ring(16), std::vector<double>(16, 1.0)};
  world.step_seconds[5] = 4;
  world.laps = 4;
  EXPECT_GT(Play(world).share, 0.95);
  world.laps = 1;
  world.lap_seconds = std::numeric_limits<double>::infinity();
  world.lap_steps = 100;
  EXPECT_LT(Play(world, "gossip").share, 0.3);
}

// What the living workers have at any time adds up to what they had when they began together.
TEST(AdPsgd, KeepsTheAverageOfThoseWhoAreThere) {
  TestRun run;
  run.algorithm = "ad_psgd";
  run.topology = Ring(5);
  run.objective = Quadratics::Heterogeneous(5);
  run.x0 = run.objective.center;
  for (auto& row : run.objective.curvature) row.assign(row.size(), 0);
  run.steps = 12;
  run.changes = {{2, {2}}, {4, {1}}};
  std::vector<Matrix> x(run.steps, Matrix(5));
  run.after_step = [&](int64_t step, int worker, Algorithm* algorithm) {
    Arena values(TestLayout(run.bucket_bytes, run.type).size, run.type);
    double weight;
    RETURN_IF_ERROR(algorithm->Quiesce());
    RETURN_IF_ERROR(algorithm->Estimate(values.buffer(), &weight));
    const auto span = values.buffer().as<double>();
    x[step][worker].assign(span.begin(), span.end());
    return absl::OkStatus();
  };
  ASSERT_EQ(Train(run).status(), absl::OkStatus());
  std::vector<std::shared_ptr<const Topology>> owned;
  const std::vector<Membership> memberships = MembershipsOf(run, &owned);
  for (size_t m = 1; m < memberships.size(); ++m) {
    const int64_t first = run.changes[m - 1].step;
    const int64_t end = m < run.changes.size() ? run.changes[m].step : run.steps;
    Matrix before;
    for (const int rank : memberships[m].living()) {
      const bool stays = memberships[m - 1].alive[rank];
      before.push_back(
          x[first - 1][stays ? rank : GiverTo(rank, memberships[m - 1], memberships[m])]);
    }
    for (int64_t step = first; step < end; ++step) {
      Matrix now;
      for (const int rank : memberships[m].living()) now.push_back(x[step][rank]);
      EXPECT_LE(RelativeDifference({MeanRow(now)}, {MeanRow(before)}), 1e-14) << "step " << step;
    }
  }
  EXPECT_LT(RelativeDifference({x[11][0]}, {x[11][2]}), 0.01) << "they do not come together";
}

}  // namespace
}  // namespace starling
