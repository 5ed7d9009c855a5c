// The suite must fail for launchers that break the contract. It runs on them in a child process.
#include "experiments/sweep/testing/launcher_conformance.h"

#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/registry.h"
#include "core/status.h"
#include "core/subprocess.h"
#include "experiments/launch/launch.h"
#include "experiments/sweep/launcher.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::string PlantedFault() {
  const char* fault = getenv("PLANTED_FAULT");
  return fault == nullptr ? "" : fault;
}

class FaultyLauncher final : public Launcher {
 public:
  static absl::StatusOr<std::unique_ptr<Launcher>> Create(const google::protobuf::Empty&,
                                                          const Context&) {
    return std::make_unique<FaultyLauncher>();
  }

  bool forks_runs() const override { return fault_ == "forks_another_program"; }

  absl::StatusOr<QueueEnd> Launch(SweepSession* session) override {
    if (fault_ == "starts_nothing") return QueueEnd::kFinished;
    if (fault_ == "ignores_stop") {
      // It waits for the runs with a session of its own, which nobody stops.
      SessionOptions options;
      options.program = session->options().program;
      SweepDefinition definition;
      definition.sweep = session->sweep();
      ASSIGN_OR_RETURN(const Expansion* runs, session->Final());
      SweepSession own(definition, *runs, session->directory(), options, session->view());
      return own.Run(1, [&](const SweepRun& run, int) { return own.TrainCommand(run); });
    }
    const auto command = [&](const SweepRun& run, int) {
      return Spoiled(session->TrainCommand(run));
    };
    ASSIGN_OR_RETURN(const QueueEnd end, session->Run(fault_ == "ignores_jobs" ? 3 : 1, command));
    if (end == QueueEnd::kLeft && fault_ == "fails_with_a_run") return absl::AbortedError("left");
    return end == QueueEnd::kLeft && fault_ == "hides_failures" ? QueueEnd::kFinished : end;
  }

 private:
  std::vector<std::string> Spoiled(std::vector<std::string> command) const {
    if (fault_ == "drops_an_argument") command.pop_back();
    if (fault_ == "forks_another_program") command.insert(command.begin(), "nice");
    if (fault_ != "quotes_badly") return command;
    return {"sh", "-c", absl::StrCat("'", absl::StrJoin(command, "' '"), "'")};
  }

  const std::string fault_ = PlantedFault();
};

STARLING_REGISTER_PLUGIN(Launcher, FaultyLauncher, google::protobuf::Empty,
                         PluginFacts{"faulty", "breaks the contract as PLANTED_FAULT says"});

std::vector<LauncherCase> Cases() {
  if (PlantedFault().empty()) return {};
  LauncherCase faulty = {"Faulty", "faulty", ""};
  if (PlantedFault() == "ignores_stop") faulty.seconds_to_stop = 0.1;
  return {faulty};
}

INSTANTIATE_TEST_SUITE_P(Planted, LauncherConformanceTest, testing::ValuesIn(Cases()),
                         LauncherCaseName);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(LauncherConformanceTest);

// Returns whether the tests whose names begin with `tests` pass with `fault`.
bool Passes(const std::string& fault, const std::string& tests) {
  SubprocessOptions options;
  options.variables = {"PLANTED_FAULT=" + fault, "TEST_PREMATURE_EXIT_FILE="};
  const auto child = Subprocess::Run(
      {ProgramFile(), absl::StrCat("--gtest_filter=Planted/*.", tests, "*"), "--gtest_output="},
      options);
  CHECK_OK(child);
  const bool passes = child->status == 0;
  // Neither a crash nor a filter that matches nothing is a verdict.
  EXPECT_TRUE(absl::StrContains(child->output, passes ? "OK ] Planted/" : "1 FAILED TEST"))
      << fault << ": " << child->output << child->errors;
  return passes;
}

TEST(LauncherSuiteTest, PassesWithoutAFault) { EXPECT_TRUE(Passes("none", "")); }

TEST(LauncherSuiteTest, FindsEveryPlantedFault) {
  EXPECT_FALSE(Passes("starts_nothing", "TrainsEveryRunOnce"));
  EXPECT_FALSE(Passes("drops_an_argument", "TrainsEveryRunOnce"));
  EXPECT_FALSE(Passes("forks_another_program", "TrainsEveryRunOnce"));
  EXPECT_FALSE(Passes("quotes_badly", "QuotesTheDirectory"));
  EXPECT_FALSE(Passes("fails_with_a_run", "AFailedRunIsNoError"));
  EXPECT_FALSE(Passes("hides_failures", "AFailedRunIsNoError"));
  EXPECT_FALSE(Passes("ignores_jobs", "HonoursJobs"));
  EXPECT_FALSE(Passes("ignores_stop", "ReturnsWhenAskedToStop"));
}

}  // namespace
}  // namespace starling
