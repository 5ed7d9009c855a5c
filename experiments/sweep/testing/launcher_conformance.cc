#include "experiments/sweep/testing/launcher_conformance.h"

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/create_from_text.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/sweep/expansion/definition.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/launcher.h"
#include "experiments/sweep/queue/fork_server.h"
#include "experiments/sweep/testing/stand_in.h"
#include "gmock/gmock.h"

namespace starling {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::UnorderedElementsAre;

constexpr int kRuns = 3;
constexpr char kThreeRuns[] = R"(
  seeds: 3
  base {
    workers: 2
    algorithm { name: "allreduce" }
    topology { name: "ring" }
    model { name: "quadratic" }
    dataset { name: "no_data" }
    train { local_batch_size: 1 max_steps: 1 }
  }
)";

int ForkedRun(char** argv) {
  if (const auto code = RunStandIn(argv)) return *code;
  std::fprintf(stderr, "forks_runs() is true, but this is no command of TrainCommand\n");
  return 2;
}

// A sweep directory, and what `starling sweep` does with it and a launcher.
class LaunchedSweep {
 public:
  explicit LaunchedSweep(const LauncherCase& launcher, const std::string& name = "sweep")
      : launcher_(launcher), directory_(absl::StrCat(NewDirectory(), "/", name)) {
    const std::string programs = NewDirectory();
    for (const auto& [program, script] : launcher.programs) {
      const std::string file = absl::StrCat(programs, "/", program);
      CHECK_OK(WriteFileAtomically(file, absl::StrCat("#!/bin/sh\n", script, "\n")));
      std::filesystem::permissions(file, std::filesystem::perms::owner_all);
    }
    setenv("PATH", absl::StrCat(programs, ":", path_before_).c_str(), /*overwrite=*/1);
    const auto definition =
        ParseSweep(absl::StrCat(kThreeRuns, "launcher { name: \"", launcher.plugin, "\" config { ",
                                launcher.config, " } }"),
                   "sweep.textproto", {});
    CHECK_OK(definition);
    definition_ = *definition;
    const auto expansion = ExpandSweep(definition_);
    CHECK_OK(expansion);
    expansion_ = *expansion;
    CHECK_OK(directory_.Begin(definition_.sweep, "build", false, definition_.origin));
    options_.program = ProgramFile();
    options_.cpu = "native";
  }
  ~LaunchedSweep() { setenv("PATH", path_before_.c_str(), /*overwrite=*/1); }

  SessionOptions& options() { return options_; }

  // Returns "finished", "left", "stopped" or the error. `meanwhile` runs in a thread of its own,
  // and is told when Launch has returned.
  std::string Launch(const std::function<void(const std::atomic<bool>& over)>& meanwhile = {}) {
    const auto launcher = CreateFromText<Launcher>(launcher_.plugin, launcher_.config);
    if (!launcher.ok()) return launcher.status().ToString();
    std::unique_ptr<ForkServer> server;
    if ((*launcher)->forks_runs()) server = ForkServer::Start(ForkedRun).value();
    options_.forks = server.get();
    SweepSession session(definition_, expansion_, directory_, options_, &view_);
    std::atomic<bool> over{false};
    std::thread other([&] {
      if (meanwhile) meanwhile(over);
    });
    const absl::StatusOr<QueueEnd> end = (*launcher)->Launch(&session);
    over = true;
    other.join();
    if (!end.ok()) return end.status().ToString();
    return *end == QueueEnd::kFinished ? "finished" : *end == QueueEnd::kLeft ? "left" : "stopped";
  }

  // The suffixes are those of stand_in.h.
  void Plant(int run, const char* suffix) { CHECK_OK(WriteFileAtomically(File(run, suffix), "")); }
  void PlantInAll(const char* suffix) {
    for (int run = 0; run < kRuns; ++run) Plant(run, suffix);
  }
  void RemoveFromAll(const char* suffix) {
    for (int run = 0; run < kRuns; ++run) std::filesystem::remove(File(run, suffix));
  }

  bool SomeRunWaits() const {
    for (int run = 0; run < kRuns; ++run) {
      if (ReadFile(File(run, "/STATUS")).value_or("") == "running\n") return true;
    }
    return false;
  }

  // These have an element for each run.
  std::vector<std::string> States() const {
    std::vector<std::string> states;
    states.reserve(expansion_.runs.size());
    for (const SweepRun& run : expansion_.runs) {
      states.emplace_back(RunStateName(directory_.StateOf(run.id)));
    }
    return states;
  }
  std::vector<int> TimesTrained() const {
    std::vector<int> times(kRuns);
    for (int run = 0; run < kRuns; ++run) times[run] = static_cast<int>(Commands(run).size());
    return times;
  }

  // Returns the arguments of TrainCommand that some start of a run has lacked.
  std::vector<std::string> LostArguments() {
    const SweepSession session(definition_, expansion_, directory_, options_, &view_);
    std::vector<std::string> lost;
    for (int run = 0; run < kRuns; ++run) {
      const std::vector<std::string> words = session.TrainCommand(expansion_.runs[run]);
      for (const std::string& command : Commands(run)) {
        for (size_t i = 1; i < words.size(); ++i) {
          if (!absl::StrContains(command, words[i] + "\t")) lost.push_back(words[i]);
        }
      }
    }
    return lost;
  }

 private:
  std::string File(int run, const char* suffix) const {
    return directory_.RunPath(expansion_.runs[run].id) + suffix;
  }
  std::vector<std::string> Commands(int run) const {
    return absl::StrSplit(ReadFile(File(run, kCommandsSuffix)).value_or(""), '\n',
                          absl::SkipEmpty());
  }

  const LauncherCase launcher_;
  const SweepDirectory directory_;
  const std::string path_before_ = getenv("PATH") == nullptr ? "/usr/bin:/bin" : getenv("PATH");
  SweepDefinition definition_;
  Expansion expansion_;
  SessionOptions options_;
  LiveView view_{stderr, /*live=*/false};
};

TEST_P(LauncherConformanceTest, TrainsEveryRunOnceWithItsArguments) {
  LaunchedSweep sweep(GetParam());
  EXPECT_EQ(sweep.Launch(), "finished");
  EXPECT_THAT(sweep.States(), Each("done"));
  EXPECT_THAT(sweep.LostArguments(), ElementsAre());
  EXPECT_EQ(sweep.Launch(), "finished") << "when the command is repeated";
  EXPECT_THAT(sweep.TimesTrained(), Each(1));
}

TEST_P(LauncherConformanceTest, QuotesTheDirectory) {
  LaunchedSweep sweep(GetParam(), "Ada's $sweep");
  EXPECT_EQ(sweep.Launch(), "finished");
  EXPECT_THAT(sweep.States(), Each("done"));
}

TEST_P(LauncherConformanceTest, AFailedRunIsNoErrorAndIsRetriedOnlyOnRequest) {
  LaunchedSweep sweep(GetParam());
  sweep.Plant(0, kFailsSuffix);
  EXPECT_EQ(sweep.Launch(), "left");
  sweep.RemoveFromAll(kFailsSuffix);
  EXPECT_EQ(sweep.Launch(), "left") << "without --retry_failed";
  EXPECT_THAT(sweep.States(), ElementsAre("failed", "done", "done"));
  sweep.options().retry_failed = true;
  EXPECT_EQ(sweep.Launch(), "finished") << "with --retry_failed";
  EXPECT_THAT(sweep.TimesTrained(), ElementsAre(2, 1, 1));
}

TEST_P(LauncherConformanceTest, HonoursJobsAndFailFast) {
  LaunchedSweep sweep(GetParam());
  sweep.PlantInAll(kFailsSuffix);
  sweep.options().jobs = 1;
  sweep.options().fail_fast = true;
  EXPECT_EQ(sweep.Launch(), "left");
  EXPECT_THAT(sweep.States(), UnorderedElementsAre("failed", "pending", "pending"));
}

// The runs may be interrupted, or go on elsewhere as the jobs of a cluster do.
TEST_P(LauncherConformanceTest, ReturnsWhenAskedToStopAndResumes) {
  LaunchedSweep sweep(GetParam());
  sweep.PlantInAll(kWaitsSuffix);
  bool in_time = false;
  const auto stop_in_a_run = [&](const std::atomic<bool>& over) {
    while (!over && !sweep.SomeRunWaits()) absl::SleepFor(absl::Milliseconds(10));
    sweep.options().stop = true;
    const absl::Time deadline = absl::Now() + absl::Seconds(GetParam().seconds_to_stop);
    while (!over && absl::Now() < deadline) absl::SleepFor(absl::Milliseconds(10));
    in_time = over;
    sweep.RemoveFromAll(kWaitsSuffix);
  };
  EXPECT_EQ(sweep.Launch(stop_in_a_run), "stopped");
  EXPECT_TRUE(in_time) << "Launch has waited for the end of a run";
  sweep.options().stop = false;
  sweep.options().resume = true;
  EXPECT_EQ(sweep.Launch(), "finished") << "with --resume";
  EXPECT_THAT(sweep.States(), Each("done"));
}

}  // namespace
}  // namespace starling

int main(int argc, char** argv) {
  if (const auto code = starling::RunStandIn(argv)) return *code;
  testing::InitGoogleTest(&argc, argv);
  return RUN_ALL_TESTS();
}
