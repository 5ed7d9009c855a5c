#include "experiments/sweep/results.h"

#include <filesystem>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "experiments/sweep/ranking.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class ResultsTest : public ::testing::Test {
 protected:
  ResultsTest() {
    sweep_.set_metric("eval_loss");
    sweep_.set_seeds(2);
    sweep_.mutable_base();
    EXPECT_EQ(directory_.Begin(sweep_, "build", false), absl::OkStatus());
    expansion_.columns = {"arm", "optimizer.config.lr"};
    for (const char* arm : {"plain", "with, comma"}) {
      expansion_.combinations.push_back({{arm, "0.1"}, {}, {}});
    }
    for (int i = 0; i < 4; ++i) {
      SweepRun run;
      run.id = absl::StrCat("run", i);
      run.combination = i / 2;
      run.seed = static_cast<uint64_t>(1 + i % 2);
      expansion_.runs.push_back(run);
      std::filesystem::create_directories(directory_.RunPath(run.id));
      EXPECT_EQ(WriteFileAtomically(directory_.ConfigPath(run.id), ""), absl::OkStatus());
    }
  }

  void Finish(int run, double loss) {
    const std::string id = expansion_.runs[run].id;
    Write(id, "summary.json",
          absl::StrCat(R"({"eval_loss":)", loss,
                       R"(,"eval_accuracy":null,"wall_seconds":2,"state_digest":"00ff"})"));
    ASSERT_EQ(directory_.WriteOutcome(id, {RunState::kDone, "", 1}), absl::OkStatus());
  }
  void Write(const std::string& id, const std::string& name, const std::string& text) {
    ASSERT_EQ(WriteFileAtomically(directory_.RunPath(id) + "/" + name, text), absl::OkStatus());
  }
  std::vector<RunResultRow> Rows() { return ReadResults(directory_, expansion_, "eval_loss"); }

  Sweep sweep_;
  Expansion expansion_;
  const SweepDirectory directory_{NewDirectory()};
};

TEST_F(ResultsTest, RunsCsvHasOneRowPerRunAndQuotes) {
  Finish(2, 0.5);
  EXPECT_EQ(RunsCsv(expansion_, Rows(), "eval_loss"),
            "run_id,status,seed,arm,optimizer.config.lr,eval_accuracy,eval_loss,wall_seconds,"
            "state_digest\n"
            "run0,interrupted,1,plain,0.1,,,,\n"
            "run1,interrupted,2,plain,0.1,,,,\n"
            "run2,done,1,\"with, comma\",0.1,,0.5,2,00ff\n"
            "run3,interrupted,2,\"with, comma\",0.1,,,,\n");
}

TEST_F(ResultsTest, SummaryHasMeanAndIntervalOverSeeds) {
  Finish(0, 1);
  Finish(1, 3);
  Finish(2, 5);
  ASSERT_EQ(directory_.WriteOutcome("run3", {RunState::kFailed, "why", 1}), absl::OkStatus());
  // t(0.975, 1) = 12.7062 times the standard error, 1.
  const std::string csv = SummaryCsv(sweep_, expansion_, Rows());
  EXPECT_THAT(csv, StartsWith("arm,optimizer.config.lr,n,failed,eval_loss_mean,eval_loss_low,"
                              "eval_loss_high,wall_seconds_mean"));
  EXPECT_THAT(csv, HasSubstr("\nplain,0.1,2,0,2,-10.706"));
  EXPECT_THAT(csv, HasSubstr("\n\"with, comma\",0.1,1,1,5,,,2,"));
}

TEST_F(ResultsTest, SummaryCountsTheRunsThatHaveTheMetric) {
  Finish(0, 1);
  Finish(1, 3);
  Write("run1", "summary.json", "{\"eval_loss\":null,\"wall_seconds\":2}");
  EXPECT_THAT(SummaryCsv(sweep_, expansion_, Rows()), HasSubstr("\nplain,0.1,1,0,1,,,2,2,2\n"));
}

TEST_F(ResultsTest, TextSaysWhatCannotBeTold) {
  Finish(0, 1);
  Finish(1, 3);
  Finish(2, 1.5);
  Finish(3, 2.5);
  const std::string text = ResultsText(sweep_, expansion_, Rows());
  EXPECT_THAT(text, HasSubstr("eval_loss (smaller is better)"));
  EXPECT_THAT(text, HasSubstr("not distinguishable"));
  EXPECT_EQ(LeftText(Rows()), "");
}

TEST_F(ResultsTest, AMeanIsNotOverThoseOnlyThatHaveReachedTheTarget) {
  const char* steps[] = {"100", "300", "50", "null"};
  for (int i = 0; i < 4; ++i) {
    Finish(i, i);
    Write(expansion_.runs[i].id, "summary.json",
          absl::StrCat(R"({"eval_loss":1,"target_loss":0.5,"steps_to_target":)", steps[i], "}"));
  }
  const std::string csv = SummaryCsv(sweep_, expansion_, Rows());
  EXPECT_THAT(csv, StartsWith("arm,optimizer.config.lr,n,failed,reached_target,eval_loss_mean,"
                              "eval_loss_low,eval_loss_high,steps_to_target_mean,"));
  EXPECT_THAT(csv, HasSubstr("\nplain,0.1,2,0,2,1,1,1,200,-1070.62"));
  EXPECT_THAT(csv, HasSubstr("\n\"with, comma\",0.1,2,0,1,1,1,1,,,\n"));
  sweep_.set_metric("steps_to_target");
  const auto rows = ReadResults(directory_, expansion_, "steps_to_target");
  const std::string text = ResultsText(sweep_, expansion_, rows);
  EXPECT_THAT(text, HasSubstr("loss 0.5            2 of 2       200 "));
  EXPECT_THAT(text, HasSubstr("loss 0.5            1 of 2         - "));
  EXPECT_THAT(text, Not(HasSubstr(" 50 ")));
  EXPECT_THAT(text, HasSubstr("and the first cannot be compared: with, comma"));
  for (const auto& line : absl::StrSplit(text, '\n')) EXPECT_LE(line.size(), 80u) << line;
  EXPECT_THAT(SummaryCsv(sweep_, expansion_, rows), HasSubstr("\"with, comma\",0.1,1,0,1,,,,1,"));
  EXPECT_THAT(DifferencesCsv(sweep_, expansion_, rows), HasSubstr("steps_to_target,0,,,,,,,each"));
}

TEST_F(ResultsTest, MethodsAreComparedWithinTheirTask) {
  expansion_.columns = {"topology.name", "partition.config.alpha"};
  expansion_.combinations = {{{"ring", "1"}, {}, {}},
                             {{"ring", "9"}, {}, {}},
                             {{"star", "1"}, {}, {}},
                             {{"star", "9"}, {}, {}}};
  for (int i = 0; i < 4; ++i) {
    expansion_.runs[i].combination = i;
    expansion_.runs[i].seed = 1;
    Finish(i, i * i);
  }
  EXPECT_EQ(
      DifferencesCsv(sweep_, expansion_, Rows()),
      "combination,compared_with,metric,n,difference,low,high,p,p_holm,distinguishable,task,"
      "holm_family\n"
      "\"star, alpha=1\",\"ring, alpha=1\",eval_loss,1,4,,,,,,alpha=1,each against the first\n"
      "\"star, alpha=9\",\"ring, alpha=9\",eval_loss,1,8,,,,,,alpha=9,each against the first\n");
  EXPECT_THAT(ResultsText(sweep_, expansion_, Rows()), HasSubstr("star, alpha=9 and ring cannot"));
}

TEST_F(ResultsTest, LeftTextNamesTheFlag) {
  Finish(0, 1);
  ASSERT_EQ(directory_.WriteOutcome("run3", {RunState::kFailed, "why", 1}), absl::OkStatus());
  EXPECT_EQ(LeftText(Rows()),
            "1 failed: --retry_failed runs them again\n"
            "2 interrupted: --resume continues them\n");
}

TEST_F(ResultsTest, MetricsOfARunAreThoseOfTheWholeWorld) {
  Write("run0", "metrics.jsonl",
        "{\"step\":10,\"worker\":-1,\"validation/loss\":3}\n"
        "{\"step\":20,\"worker\":-1,\"validation/loss\":2}\n"
        "{\"step\":20,\"worker\":0,\"validation/loss\":9}\n"
        "{\"step\":30,\"worker\":-1,\"validation/lo");
  const std::string path = directory_.RunPath("run0");
  EXPECT_EQ(ReadMetric(path, "validation/loss"), 2);
  EXPECT_EQ(ReadMetricAt(path, "validation/loss", 11), 2);
  EXPECT_EQ(ReadMetricAt(path, "validation/loss", 21), std::nullopt);
  EXPECT_EQ(ReadMetric(path, "eval_loss"), std::nullopt);
}

TEST_F(ResultsTest, OwnModelsAreSummarizedAndTunedFor) {
  const double second_worker[] = {0.25, 0.25, 0.75, 0.75};
  for (int i = 0; i < 4; ++i) {
    Finish(i, 1);
    Write(expansion_.runs[i].id, "summary.json", R"({"worker_accuracy":[0.5,1]})");
    Write(expansion_.runs[i].id, "metrics.jsonl",
          absl::StrCat("{\"step\":5,\"worker\":0,\"validation/accuracy\":1}\n"
                       "{\"step\":5,\"worker\":1,\"validation/accuracy\":",
                       second_worker[i], "}\n"));
  }
  const std::string csv = SummaryCsv(sweep_, expansion_, Rows());
  EXPECT_THAT(csv, HasSubstr(",worker_accuracy_mean_high,worker_accuracy_worst_mean,"));
  EXPECT_THAT(csv, HasSubstr(",0.25,0.25,0.25,0.75,0.75,0.75,0.5,0.5,0.5\n"));
  SweepDefinition definition;
  definition.sweep.add_tune()->set_path("optimizer.config.lr");
  expansion_.combinations[1].values = {"plain", "0.2"};
  for (const char* statistic : {"mean", "worst", "deviation"}) {
    definition.sweep.set_tune_metric(absl::StrCat("validation/worker_accuracy_", statistic));
    EXPECT_THAT(ChooseTuned(definition, directory_, expansion_, 1).value(),
                ::testing::ElementsAre(1));
  }
}

TEST_F(ResultsTest, ProgressIsTheLastLossThatIsWritten) {
  const std::string path = directory_.RunPath("run0");
  EXPECT_EQ(ReadProgress(path), "");
  std::string lines;
  for (int step = 1; step <= 500; ++step) {
    absl::StrAppend(&lines, R"({"step":)", step, R"(,"worker":-1,"train/loss":0.25})", "\n");
  }
  Write("run0", "metrics.jsonl", absl::StrCat(lines, "{\"step\":501,\"wor"));
  EXPECT_EQ(ReadProgress(path), "step 500, loss 0.25");
}

TEST_F(ResultsTest, ADivergedRunHasNoMetric) {
  Write("run0", "summary.json", R"({"eval_loss":null})");
  ASSERT_EQ(directory_.WriteOutcome("run0", {RunState::kDiverged, "", 1}), absl::OkStatus());
  EXPECT_EQ(Rows()[0].numbers.count("eval_loss"), 0u);
  EXPECT_THAT(SummaryCsv(sweep_, expansion_, Rows()), HasSubstr("plain,0.1,0,0,,,\n"));
}

TEST_F(ResultsTest, TuningComparesMeansOverSeeds) {
  SweepDefinition definition;
  definition.sweep = sweep_;
  definition.sweep.add_tune()->set_path("optimizer.config.lr");
  definition.sweep.set_tune_metric("eval_loss");
  expansion_.combinations[1].values = {"plain", "0.2"};
  Finish(0, 1);
  Finish(1, 5);
  Finish(2, 2);
  Finish(3, 3);
  EXPECT_THAT(ChooseTuned(definition, directory_, expansion_, 1).value(),
              ::testing::ElementsAre(1));
  EXPECT_THAT(ChooseTuned(definition, directory_, expansion_, 2).value(),
              ::testing::ElementsAre(1, 0));
  // A value with which only some seeds get through is not as good as one with which all do.
  ASSERT_EQ(directory_.WriteOutcome("run3", {RunState::kDiverged, "", 1}), absl::OkStatus());
  EXPECT_THAT(ChooseTuned(definition, directory_, expansion_, 1).value(),
              ::testing::ElementsAre(0));
}

TEST_F(ResultsTest, AnArmThatAlwaysDivergesEndsNoSweep) {
  SweepDefinition definition;
  definition.sweep = sweep_;
  definition.sweep.add_tune()->set_path("optimizer.config.lr");
  definition.sweep.set_tune_metric("eval_loss");
  Finish(0, 1);
  Finish(1, 2);
  ASSERT_EQ(directory_.WriteOutcome("run2", {RunState::kDiverged, "", 1}), absl::OkStatus());
  ASSERT_EQ(directory_.WriteOutcome("run3", {RunState::kFailed, "why", 1}), absl::OkStatus());
  EXPECT_EQ(ChooseTuned(definition, directory_, expansion_, 1).status().code(),
            absl::StatusCode::kFailedPrecondition);
  ASSERT_EQ(directory_.WriteOutcome("run3", {RunState::kDiverged, "", 1}), absl::OkStatus());
  const auto chosen = ChooseTuned(definition, directory_, expansion_, 1);
  ASSERT_TRUE(chosen.ok()) << chosen.status();
  EXPECT_THAT(*chosen, ::testing::ElementsAre(0, 1));
}

TEST_F(ResultsTest, TuningFollowsTheDirectionOfTheSweep) {
  for (int run = 0; run < 4; ++run) Finish(run, run);
  expansion_.combinations[1].values = {"plain", "0.2"};
  SweepDefinition definition;
  definition.sweep = sweep_;
  definition.sweep.add_tune()->set_path("optimizer.config.lr");
  definition.sweep.set_tune_metric("eval_loss");
  EXPECT_EQ(RankTrials(definition, expansion_, Rows())[0][0].combination, 0);
  definition.sweep.set_larger_is_better(true);
  EXPECT_EQ(RankTrials(definition, expansion_, Rows())[0][0].combination, 1);
  EXPECT_TRUE(PrefersLarger(definition.sweep, "validation/loss"));
  EXPECT_FALSE(PrefersLarger(definition.sweep, "method/drift"));
}

TEST_F(ResultsTest, OnlyRunsOfOneTaskAndSeedCompete) {
  const auto competes = [&](int run) {
    return AreComparable(sweep_, expansion_, expansion_.runs[0], expansion_.runs[run]);
  };
  expansion_.combinations[1].assignments = {"topology.name=ring"};
  EXPECT_TRUE(competes(2));
  EXPECT_FALSE(competes(3));
  expansion_.combinations[1].assignments.emplace_back("model.config.hidden=8");
  EXPECT_FALSE(competes(2));
  sweep_.add_tune()->set_path("model.config.hidden");
  EXPECT_TRUE(competes(2));
}

}  // namespace
}  // namespace starling
