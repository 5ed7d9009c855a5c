#include "experiments/sweep/expansion/expansion.h"

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "experiments/sweep/expansion/run_id.h"
#include "experiments/sweep/expansion/stored_runs.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;
using ::testing::SizeIs;

constexpr char kBase[] = R"(
  base {
    workers: 4
    topology { name: "ring" }
    optimizer { name: "sgd" config { lr: 0.05 momentum: 0.9 } }
    model { name: "quadratic" }
    dataset { name: "no_data" }
    train { local_batch_size: 1 max_steps: 20 }
  }
)";

absl::StatusOr<SweepDefinition> Parse(const std::string& rest,
                                      const std::vector<std::string>& set = {}) {
  return ParseSweep(absl::StrCat(kBase, rest), "sweep.textproto", set);
}

Expansion Expanded(const std::string& rest) {
  auto definition = Parse(rest);
  CHECK_OK(definition);
  auto expansion = ExpandSweep(*definition);
  CHECK_OK(expansion);
  return *std::move(expansion);
}

std::vector<std::vector<std::string>> Points(const Expansion& expansion) {
  std::vector<std::vector<std::string>> points;
  for (const SweepCombination& combination : expansion.combinations) {
    points.push_back(combination.values);
  }
  return points;
}

TEST(ExpansionTest, WithoutAxesTheBaseRuns) {
  const Expansion expansion = Expanded("seeds: 3");
  EXPECT_THAT(expansion.columns, IsEmpty());
  ASSERT_THAT(expansion.runs, SizeIs(3));
  EXPECT_EQ(expansion.runs[2].seed, 3);
  EXPECT_EQ(expansion.runs[2].config.seed(), 3);
  EXPECT_NE(expansion.runs[0].id, expansion.runs[1].id);
}

TEST(ExpansionTest, GridHasArmsOutsideAndTheLastAxisFastest) {
  const Expansion expansion = Expanded(R"(
    arm { name: "a" }
    arm { name: "b" set: "optimizer.config.momentum=0" }
    axis { path: "workers" values: "2" values: "4" }
    axis { path: "optimizer.config.lr" values: "0.1" values: "0.2" })");
  EXPECT_THAT(expansion.columns, ElementsAre("arm", "workers", "optimizer.config.lr"));
  EXPECT_THAT(Points(expansion),
              ElementsAre(ElementsAre("a", "2", "0.1"), ElementsAre("a", "2", "0.2"),
                          ElementsAre("a", "4", "0.1"), ElementsAre("a", "4", "0.2"),
                          ElementsAre("b", "2", "0.1"), ElementsAre("b", "2", "0.2"),
                          ElementsAre("b", "4", "0.1"), ElementsAre("b", "4", "0.2")));
  EXPECT_THAT(expansion.combinations[7].assignments,
              ElementsAre("optimizer.config.momentum=0", "workers=4", "optimizer.config.lr=0.2"));
}

TEST(ExpansionTest, ANewPluginKeepsFieldsItHasAndNotesTheOthers) {
  const Expansion expansion =
      Expanded(R"(axis { path: "optimizer.name" values: "sgd" values: "adam" })");
  EXPECT_THAT(expansion.combinations[0].notes, IsEmpty());
  ASSERT_THAT(expansion.combinations[1].notes, SizeIs(1));
  EXPECT_THAT(expansion.combinations[1].notes[0], HasSubstr("momentum is dropped"));
  // And the defaults of its own, not those of the plug-in before it.
  const std::string adam = PrintText(expansion.runs[1].config.optimizer());
  EXPECT_THAT(adam, HasSubstr("lr: 0.05"));
  EXPECT_THAT(adam, HasSubstr("beta2: 0.999"));
}

TEST(ExpansionTest, EqualCombinationsRunOnce) {
  // All-Reduce takes no topology.
  const Expansion expansion = Expanded(R"(
    axis { path: "algorithm.name" values: "gossip" values: "allreduce" }
    axis { path: "topology.name" values: "ring" values: "complete" })");
  EXPECT_THAT(expansion.combinations, SizeIs(3));
  ASSERT_THAT(expansion.dropped, SizeIs(1));
  EXPECT_EQ(expansion.dropped[0].reason, "the same run as allreduce, ring");
  EXPECT_THAT(ExpansionText(expansion), HasSubstr("1 combination dropped: the same run as"));
}

TEST(ExpansionTest, RandomDrawsLieInTheirRangeAndStayTheSame) {
  const std::string text = R"(combine: RANDOM samples: 50
    axis { path: "optimizer.config.lr" min: 1e-4 max: 1 log: true }
    axis { path: "workers" values: "2" values: "4" })";
  const Expansion expansion = Expanded(text);
  int small = 0;
  for (const auto& point : Points(expansion)) {
    const double lr = std::stod(point[0]);
    EXPECT_GE(lr, 1e-4);
    EXPECT_LE(lr, 1);
    small += lr < 1e-2;
  }
  // Half of the draws lie in the lower half of the logarithm, give or take four deviations.
  EXPECT_NEAR(small, 25, 4 * 3.54);
  EXPECT_EQ(Points(expansion), Points(Expanded(text)));
}

TEST(ExpansionTest, NothingLeftIsAnError) {
  auto definition = Parse(R"(axis { path: "workers" values: "2" }
                             exclude { when: "workers=2" reason: "no" })");
  ASSERT_TRUE(definition.ok()) << definition.status();
  EXPECT_EQ(
      ExpandSweep(*definition).status(),
      absl::InvalidArgumentError("no combination is left; the first was dropped because: no"));
}

TEST(ExpansionTest, RunsMustHaveTheMetric) {
  for (const char* fields :
       {"metric: \"validation/loss\"", "tune { path: \"optimizer.config.lr\" values: \"0.1\" }"}) {
    const auto definition = Parse(fields);
    ASSERT_TRUE(definition.ok()) << definition.status();
    EXPECT_THAT(std::string(ExpandSweep(*definition).status().message()),
                HasSubstr("runs will have no validation/loss, because a run of 20 steps ends "));
  }
}

TEST(ExpansionTest, TuningHasASeedOfItsOwnAndGroups) {
  auto definition = Parse(R"(seeds: 2 tune_metric: "eval_loss"
    axis { path: "workers" values: "2" values: "4" }
    tune { path: "optimizer.config.lr" values: "0.1" values: "0.2" values: "0.3" })");
  ASSERT_TRUE(definition.ok()) << definition.status();
  const auto first = ExpandSweep(*definition);
  ASSERT_TRUE(first.ok()) << first.status();
  EXPECT_THAT(first->runs, SizeIs(6));
  EXPECT_EQ(first->runs[0].seed, 3);
  EXPECT_THAT(TuningGroups(*definition, *first),
              ElementsAre(ElementsAre(0, 1, 2), ElementsAre(3, 4, 5)));
  const auto second = ExpandChosen(*definition, *first, {1, 5});
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_THAT(Points(*second), ElementsAre(ElementsAre("2", "0.2"), ElementsAre("4", "0.3")));
  EXPECT_THAT(second->runs, SizeIs(4));
  EXPECT_EQ(second->runs[1].seed, 2);
}

TEST(ExpansionTest, FinalistsRunWithAllSeedsOfTuning) {
  const auto definition = Parse(R"(seeds: 2 tune_seeds: 3 tune_metric: "eval_loss"
    tune { path: "optimizer.config.lr" values: "0.1" values: "0.2" values: "0.3" })");
  const auto first = ExpandSweep(definition.value());
  const auto finalists = ExpandFinalists(*definition, first.value(), {2, 0});
  std::vector<std::pair<int, uint64_t>> runs;
  for (const SweepRun& run : finalists.value().runs) runs.emplace_back(run.combination, run.seed);
  EXPECT_THAT(runs, ElementsAre(Pair(0, 3), Pair(0, 4), Pair(0, 5), Pair(1, 3), Pair(2, 3),
                                Pair(2, 4), Pair(2, 5)));
  EXPECT_EQ(finalists->runs[3].id, first->runs[1].id);
}

TEST(ExpansionTest, AnArmMayTuneOtherValues) {
  const Expansion expansion = Expanded(R"(seeds: 2 tune_metric: "eval_loss"
    tune { path: "optimizer.config.lr" values: "0.1" values: "1" }
    arm { name: "a" }
    arm { name: "b" set: "optimizer.name=adam"
          tune { path: "optimizer.config.lr" values: "0.001" values: "0.01" } })");
  EXPECT_THAT(Points(expansion), ElementsAre(ElementsAre("a", "0.1"), ElementsAre("a", "1"),
                                             ElementsAre("b", "0.001"), ElementsAre("b", "0.01")));
}

TEST(ParseSweepTest, AnArmTakesFromItsFileWhatTheBaseLeavesOpen) {
  const std::string path = ::testing::TempDir() + "/method.textproto";
  ASSERT_EQ(WriteFileAtomically(path, R"(
              name: "method" seed: 9 workers: 2
              algorithm { name: "allreduce" }
              optimizer { name: "adam" config { lr: 0.5 } }
              mixing { every_steps: 2 precision: BF16 }
              arm { name: "inner" })",
                                Until::kVisible),
            absl::OkStatus());
  const auto definition = Parse(absl::StrCat("arm { name: 'a' base_file: '", path,
                                             "' set: 'mixing.every_steps=3' } arm { name: 'b' }"));
  ASSERT_TRUE(definition.ok()) << definition.status();
  const SweepArm& arm = definition->sweep.arm(0);
  EXPECT_THAT(arm.set(),
              ElementsAre("algorithm={ name: \"allreduce\" }",
                          "mixing={ every_steps: 2 precision: BF16 }", "mixing.every_steps=3"));
  EXPECT_FALSE(arm.has_base_file());
  const auto exact = Parse(absl::StrCat("arm { name: 'a' base_file: '", path, "' }"),
                           {"base.mixing.precision=F32"});
  ASSERT_TRUE(exact.ok()) << exact.status();
  EXPECT_THAT(exact->sweep.arm(0).set(),
              ElementsAre("algorithm={ name: \"allreduce\" }", "mixing.every_steps=2"));
  const auto expansion = ExpandSweep(*definition);
  ASSERT_TRUE(expansion.ok()) << expansion.status();
  EXPECT_EQ(expansion->runs[0].config.algorithm().name(), "allreduce");
  EXPECT_EQ(expansion->runs[0].config.optimizer().name(), "sgd");
  EXPECT_EQ(expansion->runs[0].config.workers(), 4);
  EXPECT_EQ(expansion->runs[1].config.algorithm().name(), "gossip");
}

TEST(ParseSweepTest, AnArmTakesTheListsOfItsFile) {
  const std::string path = ::testing::TempDir() + "/lists.textproto";
  ASSERT_EQ(WriteFileAtomically(path, R"(
              local_parameters: ["fc2", "*.bn*"]
              param_group { match: ["a", "b"] lr_factor: 2 } param_group { match: "c" })",
                                Until::kVisible),
            absl::OkStatus());
  const auto definition = Parse(absl::StrCat("arm { name: 'a' base_file: '", path, "' }"));
  Experiment config;
  std::vector<std::string> notes;
  for (const std::string& set : definition.value().sweep.arm(0).set()) {
    ASSERT_EQ(SetField(&config, set, &notes), absl::OkStatus());
  }
  EXPECT_THAT(config.local_parameters(), ElementsAre("fc2", "*.bn*"));
  ASSERT_EQ(config.param_group_size(), 2);
  EXPECT_THAT(config.param_group(0).match(), ElementsAre("a", "b"));
}

TEST(ParseSweepTest, TheFileOfAnArmMustBeThere) {
  const auto definition = Parse("arm { name: 'a' base_file: 'methods/dilco' }");
  EXPECT_THAT(std::string(definition.status().message()),
              ::testing::AllOf(HasSubstr("sweep.textproto: arm \"a\": no file and no recipe"),
                               HasSubstr("did you mean \"methods/diloco\"?")));
}

TEST(ParseSweepTest, AnExperimentIsNoSweep) {
  const auto definition = ParseSweep("workers: 4 model { name: 'mlp' }", "e.textproto", {});
  EXPECT_EQ(definition.status().message(),
            "e.textproto is one experiment: starling train --config=e.textproto; a sweep is a file "
            "of its own, with base_file: \"e.textproto\" and what varies");
}

TEST(ParseSweepTest, TellsEveryMistake) {
  const auto wrong = Parse(R"(
    axis { path: "workers" values: "2" values: "2" }
    axis { path: "workers" values: "" }
    axis { path: "arm" values: "x" }
    axis { path: "train.max_steps" min: 3 max: 4 }
    arm { set: "workers" tune { path: "workers" values: "1" } }
    exclude { reason: "why" })");
  EXPECT_EQ(wrong.status().code(), absl::StatusCode::kInvalidArgument);
  const std::string text(wrong.status().message());
  for (const char* part : {"axis[0] (workers) has the value 2 twice",
                           "as that of an axis before it", "axis[1] (workers) has an empty value",
                           "arms stand in arm { }", "with combine: RANDOM and without values",
                           "arm[0] has no name", "arm[0].set is \"workers\"; it must be path=value",
                           "arm[0].tune[0].path is \"workers\", as that of an axis before it",
                           "would exclude everything"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
}

TEST(ParseSweepTest, SetChangesTheSweepAndItsBase) {
  const auto definition = Parse("seeds: 2", {"seeds=4", "base.train.max_steps=7"});
  ASSERT_TRUE(definition.ok()) << definition.status();
  EXPECT_EQ(definition->sweep.seeds(), 4);
  EXPECT_EQ(definition->sweep.base().train().max_steps(), 7);
}

TEST(ParseSweepTest, IsCalledAsItsBaseUnlessItHasAName) {
  EXPECT_EQ(Parse("")->sweep.name(), "sweep");
  EXPECT_EQ(Parse("", {"base.name=bowl"})->sweep.name(), "bowl");
  EXPECT_EQ(Parse("name: \"own\"", {"base.name=bowl"})->sweep.name(), "own");
}

TEST(ParseSweepTest, APlaceInTheBaseIsTold) {
  auto definition = Parse("", {});
  ASSERT_TRUE(definition.ok()) << definition.status();
  EXPECT_EQ(definition->base_locations.Find("train.max_steps"), "sweep.textproto:8:44");
}

TEST(RunIdTest, IsOfWhatCanChangeTheResult) {
  Experiment config;
  ASSERT_EQ(ParseText(R"(dataset { name: "fashion_mnist" config { dir: "/here" } } workers: 4)",
                      "f", &config),
            absl::OkStatus());
  const std::string id = RunId(config, {{"data", "7"}}, {});
  EXPECT_THAT(id, SizeIs(16));
  const auto id_with = [&](const std::string& assignment) {
    Experiment other = config;
    std::vector<std::string> notes;
    CHECK_OK(SetField(&other, assignment, &notes));
    return RunId(other, {{"data", "7"}}, {});
  };
  EXPECT_EQ(id, id_with("dataset.config.dir=/there"));
  EXPECT_EQ(id, id_with("backend.name=threads"));
  EXPECT_EQ(id, id_with("train.log_every_steps=7"));
  EXPECT_EQ(id, id_with("name=other"));
  EXPECT_NE(id, id_with("workers=5"));
  EXPECT_NE(id, id_with("seed=5"));
  EXPECT_NE(id, RunId(config, {{"data", "8"}}, {}));
  // A sweep over how things are done has different runs.
  EXPECT_NE(id, RunId(config, {{"data", "7"}}, {"mixing.overlap=false"}));
  EXPECT_EQ(id, RunId(config, {{"data", "7"}}, {"workers=4"}));
}

// Release 09275f9 gave these ids. If a new field changes them, it lacks its line in
// experiments/plan/migration/field_changes.cc.
TEST(RunIdTest, NeverChanges) {
  const std::string arms = R"(
    arm { name: "gossip" }
    arm { name: "adam" set: "optimizer={name: 'adam'}" set: "algorithm.name=allreduce" }
    arm { name: "local" set: "algorithm.name=local_sgd" set: "mixing.every_steps=4" }
    arm { name: "timed" set: "mixing.overlap=false" })";
  const Expansion expansion = Expanded(arms + "\n# format_version: 2");
  std::vector<std::string> ids;
  for (const SweepRun& run : expansion.runs) ids.push_back(run.id);
  EXPECT_THAT(ids, ElementsAre("a5550bf6bab361b5", "a7810bf14f61f8d2", "7d177f792ae5064c",
                               "61ff3d10efd3ee45"));
}

TEST(RunIdTest, ARunIsFoundAfterItsPluginHasGainedAField) {
  const SweepRun run = Expanded("").runs[0];
  // As if `nesterov` were a new field of a user's plug-in, of which no table knows.
  const std::string text = absl::StrReplaceAll(PrintText(run.config), {{"nesterov: false", ""}});
  Experiment before;
  ASSERT_EQ(ParseText(text, "f", &before), absl::OkStatus());
  const std::string id = RunId(before, run.fingerprints, {}), folder = NewDirectory();
  ASSERT_NE(id, run.id);
  ASSERT_EQ(WriteFileAtomically(folder + "/" + id + ".textproto", "# format_version: 3\n" + text),
            absl::OkStatus());
  const StoredRuns stored = StoredRuns::Read(folder);
  EXPECT_EQ(stored.IdOf(run.config, run.fingerprints, {}), id);
  const Fingerprints other_data = {{"data", "8"}};
  EXPECT_EQ(stored.IdOf(run.config, other_data, {}), RunId(run.config, other_data, {}));
}

TEST(RunIdTest, IsOfWhatFilesHoldAndNotOfWhereTheyLie) {
  const auto id = [](const std::string& graph, const std::string& array,
                     const Fingerprints& fingerprints) {
    Experiment config;
    CHECK_OK(ParseText(absl::StrCat("topology { name: 'from_file' config { path: '", graph,
                                    "' } } dataset { name: 'tensor_file' config { field { train: '",
                                    array, "' } } } workers: 4"),
                       "f", &config));
    return RunId(config, fingerprints, {});
  };
  const Fingerprints first = {{"data", "7"}, {"partition", "1"}, {"topology.config.path", "2"}};
  Fingerprints second = first;
  second["topology.config.path"] = "3";
  EXPECT_EQ(id("a", "x.npy", first), id("/there/b", "/there/x.npy", first));
  EXPECT_NE(id("a", "x.npy", first), id("a", "x.npy", second));
}

TEST(RandomAxisTest, DrawsIntegersForAnIntegerFieldOfAPlugin) {
  const Expansion expansion = Expanded(R"(combine: RANDOM samples: 30
      axis { path: "model.config.dimension" min: 2 max: 4 })");
  EXPECT_THAT(Points(expansion), ::testing::UnorderedElementsAre(ElementsAre("2"), ElementsAre("3"),
                                                                 ElementsAre("4")));
}

}  // namespace
}  // namespace starling
