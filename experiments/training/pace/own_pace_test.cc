#include "experiments/training/pace/own_pace.h"

#include <cstdio>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/config/text.h"
#include "core/files/test_files.h"
#include "core/layout.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/record/lap_log.h"
#include "experiments/training/run/resume.h"
#include "experiments/training/run/run.h"
#include "gmock/gmock.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "models/model.h"

namespace starling {
namespace {

using ::google::protobuf::Empty;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

constexpr int kWorkers = 4, kParameters = 2;
constexpr double kStepSeconds[kWorkers] = {1, 1.5, 2, 3.5};

// What happens in a run. Worker 0 writes it down.
struct Course {
  std::vector<std::vector<double>> x;  // of worker 0 before each of its steps
  std::function<void(int step)> before_step;
  bool simulated = false;  // whether steps take their time
};
Course course;

// Worker i has the objective 1/2 sum_k a_ik (x_k - c_ik)^2. Where time is simulated, its steps take
// kStepSeconds[i].
class Uneven final : public Model {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const Empty&, const Context& context) {
    return std::make_unique<Uneven>(context);
  }
  explicit Uneven(const Context& context) : context_(context) {
    TensorInfo x;
    x.name = "x";
    x.shape = {kParameters};
    layout_ = MakeLayout({x}, context.bucket_bytes, SizeOf(DType::kF64));
  }
  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t, Buffer x) override {
    for (int k = 0; k < kParameters; ++k) x.as<double>()[k] = (k + 1) / 10.0;
    return absl::OkStatus();
  }
  absl::Status Bind(Buffer x, Buffer g) override {
    x_ = x;
    g_ = g;
    return absl::OkStatus();
  }
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer, uint64_t, int) override {
    const auto x = x_.as<double>();
    if (context_.worker == 0) {
      course.x.emplace_back(x.begin(), x.begin() + kParameters);
      if (course.before_step) course.before_step(static_cast<int>(course.x.size()) - 1);
    }
    if (course.simulated) {
      context_.clock->SleepUntil(context_.clock->NowSeconds() + kStepSeconds[context_.worker]);
    }
    loss_ = 0;
    for (int k = 0; k < kParameters; ++k) {
      const double a = 0.5 + 0.25 * ((context_.worker + 2 * k) % 5);
      const double c = (3 * context_.worker + 5 * k) % 7 - 3.0;
      loss_ += 0.5 * a * (x[k] - c) * (x[k] - c);
      g_.as<double>()[k] = a * (x[k] - c);
    }
    return Forwarded{AsBuffer(absl::MakeSpan(&loss_, 1)), batch.size};
  }
  absl::StatusOr<Buffer> Backward(int, Buffer, const BucketReady& ready) override {
    RETURN_IF_ERROR(ready(0));
    return Buffer();
  }
  absl::StatusOr<Buffer> Evaluate(const Batch&, Buffer, MetricSums* sums) override {
    sums->loss += x_.as<double>()[0];
    ++sums->targets;
    return Buffer();
  }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  const Context context_;
  Layout layout_;
  Buffer x_, g_;
  double loss_ = 0;
};
STARLING_REGISTER_PLUGIN(Model, Uneven, Empty, PluginFacts{"uneven_steps", "for tests"});

constexpr char kSim[] = "backend={name: \"sim\" config { compute_ms: 0 }}";

// How to run, beside the config.
struct Way {
  Laps recorded = {};             // the laps of a run to repeat
  std::string goes_on_from = {};  // the directory of a run that was stopped
  std::optional<PlannedEnd> end = {};
  std::function<void(Monitor*)> watch = [](Monitor*) {};
  bool moves = false;  // whether it goes on in another directory
};

struct Done {
  RunResult result;
  std::string directory;
  Laps laps;
};

absl::StatusOr<Done> TryRun(const std::vector<std::string>& set, const Way& way = {}) {
  Experiment config;
  TextLocations locations;
  std::vector<std::string> notes;
  CHECK_OK(ParseText(R"(
      workers: 4
      topology { name: "ring" }
      algorithm { name: "local_sgd" }
      model { name: "uneven_steps" }
      dataset { name: "no_data" }
      optimizer { name: "sgd" config { lr: 0.1 } }
      train { local_batch_size: 1 max_steps: 40 dtype: F64 sync_seconds: 5.5 })",
                     "test", &config, &locations));
  for (const std::string& assignment : set) CHECK_OK(SetField(&config, assignment, &notes));
  RETURN_IF_ERROR(ResolveExperiment(locations, &config, &notes));
  ASSIGN_OR_RETURN(const auto plan, MakePlan(config, locations));
  plan->recorded_laps = way.recorded;
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::tmpfile(), std::fclose);
  Progress progress(file.get(), /*live=*/false);
  RunOptions options;
  options.cores = 2;
  options.progress = &progress;
  options.end = way.end;
  options.watch = [&](Monitor* monitor, const RunDirectory*) { way.watch(monitor); };
  Done done;
  const bool stays = !way.goes_on_from.empty() && !way.moves;
  done.directory = stays ? way.goes_on_from : NewDirectory() + "/run";
  const auto open = [&]() -> absl::StatusOr<Output> {
    Output output;
    ASSIGN_OR_RETURN(output.directory, RunDirectory::Open(done.directory));
    if (way.goes_on_from.empty()) return output;
    ASSIGN_OR_RETURN(output.resume, FindResumePoint({way.goes_on_from, -1, false}, *plan, &notes));
    return output;
  };
  course.x.clear();
  course.simulated = config.backend().name() == "sim";
  ASSIGN_OR_RETURN(done.result, RunTraining(*plan, open, options));
  if (!config.train().has_sync_seconds()) return done;
  ASSIGN_OR_RETURN(done.laps, ReadLaps(done.directory + "/" + kLapFile));
  return done;
}

Done Trained(const std::vector<std::string>& set, const Way& way = {}) {
  auto done = TryRun(set, way);
  CHECK_OK(done);
  return *std::move(done);
}

// What the workers do in 15 steps, with steps of 1, 1.5, 2 and 3.5 s.
const PlannedEnd kUntil15{15, StopReason::kOutOfTime};
const Laps kLaps = {{0, {6, 4, 3, 2}}, {3, {6, 4, 3, 2}}, {7, {6, 4, 3, 2}}, {11, {6, 4, 3, 2}}};

void ExpectNear(const std::vector<double>& x, double first, double second) {
  EXPECT_NEAR(x[0], first, 1e-14);
  EXPECT_NEAR(x[1], second, 1e-14);
}

// The numbers were computed by plain arithmetic, with steps of 1, 1.5, 2 and 3.5 s.
TEST(OwnPaceTest, WorkersOfDifferentSpeedAverageWhatTheyHaveReached) {
  const Way until_15{{}, {}, kUntil15};
  const Done done = Trained({kSim}, until_15);
  EXPECT_EQ(done.laps, kLaps);
  EXPECT_EQ(done.result.steps, 15);
  EXPECT_NEAR(*done.result.sim_seconds, 4 * 7, 0.1);
  ASSERT_EQ(course.x.size(), 24u);
  ExpectNear(course.x[6], 0.02002044375, 0.18242645234375);
  ExpectNear(course.x[12], -0.0392006392439325, 0.170853183231028);
  ExpectNear(course.x[18], -0.0830510534674327, 0.163231469017402);

  Trained({kSim, "algorithm={name: \"diloco\" config { outer_lr: 0.7 outer_momentum: 0.9 }}"},
          until_15);
  ExpectNear(course.x[18], -0.221837027398807, 0.137056875643584);
}

// Gossip sends its values at the beginning of a step, so in these laps nobody waits for the slow
// worker before the steps are counted.
TEST(OwnPaceTest, TheTimeOfALapIsThatOfTheSlowestWorker) {
  const Done done = Trained({kSim, "algorithm.name=gossip"}, {{}, {}, kUntil15});
  const TimeSplit& time = done.result.time;
  EXPECT_NEAR(time.step_ms.back(), 7e3 / 3.75, 1);
  EXPECT_EQ(time.slowest.worker, 3);
  const auto wait = static_cast<int>(Phase::kWait);
  EXPECT_NEAR(time.worker_phase_ms[3][wait], 0, 1);
  EXPECT_GT(time.worker_phase_ms[0][wait], 100);
}

TEST(OwnPaceTest, TheRunHasItsLengthAndIsTheSameTwice) {
  for (const char* steps : {"1", "5", "40", "41"}) {
    const std::string max_steps = absl::StrCat("train.max_steps=", steps);
    const Done done = Trained({kSim, max_steps});
    EXPECT_EQ(absl::StrCat(done.result.steps), steps);
    EXPECT_EQ(Trained({kSim, max_steps}).result.state_digest, done.result.state_digest);
    // Nobody makes more steps in a lap than are missing.
    const auto& [begin, made] = *done.laps.rbegin();
    for (int64_t own : made) EXPECT_LE(begin + own, done.result.steps);
  }
}

TEST(OwnPaceTest, ThoseWhoAreSlowerEndTheirLapWhenSomebodyIsAtTheEnd) {
  // Worker 0 begins its sixth and last step after 5 s. Then the others begin one more step each.
  const Done done = Trained({kSim, "train.max_steps=6", "train.sync_seconds=1000"});
  EXPECT_THAT(done.laps.at(0), ElementsAre(6, 5, 4, 3));
}

TEST(OwnPaceTest, WhatTheClockHasDecidedCanBeRepeated) {
  for (const char* algorithm :
       {"{name: \"gossip\" config { order: AWC }}", "{name: \"gossip\" config { order: ATC }}",
        "{name: \"sgp\"}", "{name: \"noloco\"}", "{name: \"diloco\" config { eager: true }}"}) {
    SCOPED_TRACE(algorithm);
    const std::vector<std::string> set = {absl::StrCat("algorithm=", algorithm),
                                          "train.sync_seconds=1e-4", "train.max_steps=60"};
    const Done done = Trained(set);
    EXPECT_EQ(done.result.steps, 60);
    EXPECT_EQ(Trained(set, {done.laps}).result.state_digest, done.result.state_digest);
    // On a busy machine all may have made equally many steps. In kLaps they have not.
    for (const Way& way : {Way{done.laps}, Way{kLaps, {}, kUntil15}}) {
      const Done again = Trained(set, way);
      EXPECT_EQ(again.laps, way.recorded);
      std::vector<std::string> other = set;
      other.push_back("mixing.overlap=false");
      EXPECT_EQ(Trained(other, way).result.state_digest, again.result.state_digest);
      // There other workers are the slow ones, so some wait long.
      other.insert(other.end(), {kSim, "mixing.timeout_seconds=1e6"});
      EXPECT_EQ(Trained(other, way).result.state_digest, again.result.state_digest);
    }
  }
  EXPECT_THAT(
      std::string(TryRun({"train.max_steps=9"}, {{{5, {1, 1, 1, 1}}}}).status().message()),
      HasSubstr(
          "laps.jsonl of the run that is repeated has no synchronization interval from step 0 on; "
          "--from_step=N replays what comes after its checkpoint of step N"));
}

TEST(OwnPaceTest, AStoppedRunGoesOnAsIfItHadNotBeen) {
  // In the last one every step takes longer than a lap should.
  for (const char* change :
       {"algorithm.name=gossip", "algorithm.name=local_sgd", "train.sync_seconds=0.5"}) {
    SCOPED_TRACE(change);
    const std::vector<std::string> set = {kSim, change};
    const Done whole = Trained(set);
    const Done begun = Trained(set, {{}, {}, PlannedEnd{20, StopReason::kRequested}});
    EXPECT_LT(begun.result.steps, 40);
    Way elsewhere{{}, begun.directory};
    elsewhere.moves = true;
    EXPECT_EQ(Trained(set, elsewhere).laps, whole.laps);
    const Done ended = Trained(set, {{}, begun.directory});
    EXPECT_EQ(ended.result.state_digest, whole.result.state_digest);
    EXPECT_EQ(ended.result.steps, 40);
    EXPECT_EQ(ended.laps, whole.laps);
  }
}

TEST(OwnPaceTest, AStateWithoutPaceDoesNotGoOnWithOne) {
  const Done begun = Trained({kSim}, {{}, {}, PlannedEnd{20, StopReason::kRequested}});
  const std::vector<std::string> in_step = {kSim,
                                            "train={local_batch_size: 1 max_steps: 40 dtype: F64}"};
  EXPECT_THAT(std::string(TryRun(in_step, {{}, begun.directory}).status().message()),
              HasSubstr("its state cannot be used after such a change"));
}

TEST(OwnPaceTest, ARequestToStopEndsTheLapUnderWay) {
  Monitor* monitor = nullptr;
  course.before_step = [&](int step) {
    if (step == 10) monitor->RequestStop();
  };
  const Done done =
      Trained({"train.sync_seconds=1e9", "train.max_steps=1000000000"},
              {{}, {}, {}, [&](Monitor* now) { monitor = now != nullptr ? now : monitor; }});
  course.before_step = nullptr;
  EXPECT_EQ(done.result.status, RunStatus::kInterrupted);
  ASSERT_EQ(done.laps.size(), 1u);
  EXPECT_EQ(done.laps.at(0)[0], 12);  // The step under way and one more.
}

TEST(OwnPaceTest, ALossThatIsNotFiniteEndsTheLapUnderWay) {
  const Done done = Trained(
      {kSim, "train.sync_seconds=1e9", "train.max_steps=1000000", "optimizer.config.lr=1e100"});
  EXPECT_EQ(done.result.status, RunStatus::kDiverged);
  EXPECT_THAT(done.result.message, HasSubstr("became infinite in step 1"));
  EXPECT_LT(done.result.steps, 10);
}

TEST(OwnPaceTest, TimeEndsTheLapUnderWay) {
  const Done done = Trained({kSim, "train.sync_seconds=1000", "train.max_seconds=20"});
  EXPECT_EQ(done.result.status, RunStatus::kDone);
  EXPECT_NEAR(*done.result.sim_seconds, 20, 2 * 3.5);
}

TEST(OwnPaceTest, WorkersLeaveReturnAndPauseBetweenLaps) {
  const std::vector<std::string> set = {kSim, "algorithm.name=gossip",
                                        "faults={leave { worker: 2 at_step: 9 return_at_step: 22 } "
                                        "pause { worker: 1 at_step: 30 seconds: 4 }}"};
  const Done done = Trained(set);
  EXPECT_EQ(done.result.steps, 40);
  for (const auto& [begin, steps] : done.laps) {
    EXPECT_EQ(steps[2] == 0, begin >= 9 && begin < 22) << begin;
  }
  for (int64_t event : {9, 22, 30}) EXPECT_EQ(done.laps.count(event), 1u) << event;
  EXPECT_LT(done.laps.at(30)[1], done.laps.at(0)[1]);
  const Done begun = Trained(set, {{}, {}, PlannedEnd{22, StopReason::kRequested}});
  EXPECT_EQ(Trained(set, {{}, begun.directory}).result.state_digest, done.result.state_digest);
}

TEST(OwnPaceTest, IsRefusedWhereItMakesNoSense) {
  const auto refusal = [](const std::vector<std::string>& set) {
    return std::string(TryRun(set).status().message());
  };
  EXPECT_THAT(
      refusal({"algorithm={name: \"gossip\" config { consensus_power: 1 }}"}),
      HasSubstr("train.sync_seconds is 5.5; algorithm \"gossip\" as configured needs the same "
                "number of steps of all workers: leave it out (the config of a run with ad_psgd "
                "has it by default)"));
  EXPECT_THAT(refusal({"mixing.every_steps=4"}),
              HasSubstr("mixing.every_steps is 4; with train.sync_seconds the clock says when "
                        "algorithm \"local_sgd\" mixes: it must be 1"));
  EXPECT_THAT(refusal({"mixing.qsr_alpha=0.1"}),
              HasSubstr("mixing.qsr_alpha is 0.1; with train.sync_seconds it must be 0"));
  EXPECT_THAT(refusal({"train.autocast=F16", "train.dtype=F32"}),
              HasSubstr("with train.sync_seconds it must be NONE or BF16"));
}

}  // namespace
}  // namespace starling
