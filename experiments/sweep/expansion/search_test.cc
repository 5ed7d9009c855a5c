#include "experiments/sweep/expansion/search.h"

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/status.h"
#include "experiments/sweep/expansion/field_value.h"
#include "experiments/sweep/expansion/search_range.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::AllOf;
using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using ::testing::UnorderedElementsAre;
using Words = std::vector<std::string>;

constexpr char kBase[] = R"(
  base {
    workers: 4
    topology { name: "ring" }
    optimizer { name: "sgd" config { lr: 0.05 } }
    model { name: "quadratic" }
    dataset { name: "no_data" }
    train { local_batch_size: 1 max_steps: 20 }
  }
  metric: "train_loss" tune_metric: "train_loss"
)";
constexpr char kRate[] = R"(tune { path: "optimizer.config.lr" min: 0.01 max: 1 log: true })";
constexpr char kDiloco[] = R"(
  arm { name: "diloco" set: "algorithm.name=diloco"
        tune { path: "algorithm.config.outer_momentum" min: 0.5 max: 0.9 }
        tune { path: "mixing.every_steps" min: 2 max: 5 } })";

absl::StatusOr<SweepDefinition> Parse(const std::string& rest) {
  return ParseSweep(absl::StrCat(kBase, rest), "sweep.textproto", {});
}

absl::StatusOr<Expansion> Expand(const std::string& rest) {
  ASSIGN_OR_RETURN(const SweepDefinition definition, Parse(rest));
  return ExpandSweep(definition);
}

Words Column(const Expansion& expansion, size_t column, size_t first = 0) {
  Words values;
  for (size_t i = first; i < expansion.combinations.size(); ++i) {
    values.push_back(expansion.combinations[i].values[column]);
  }
  return values;
}

Words Ids(const Expansion& expansion, size_t first, size_t count) {
  Words ids(count);
  for (size_t i = 0; i < count; ++i) ids[i] = expansion.runs.at(first + i).id;
  return ids;
}

SearchRange RangeOf(const std::string& path, double min, double max, bool log = false) {
  Experiment config;
  config.mutable_algorithm()->set_name("diloco");
  Axis axis;
  axis.set_min(min);
  axis.set_max(max);
  axis.set_log(log);
  return SearchRange::Of(axis, *ReadField(config, path).field).value();
}

TEST(QuasiRandomTest, PutsOnePointIntoEachCell) {
  // This defines a Halton sequence: 36 points fill a grid of 2^2 by 3^2 cells.
  for (const uint64_t seed : {1, 2, 3}) {
    std::set<int> cells;
    for (int i = 0; i < 36; ++i) {
      cells.insert(9 * static_cast<int>(4 * QuasiRandom(seed, 0, i)) +
                   static_cast<int>(9 * QuasiRandom(seed, 1, i)));
    }
    EXPECT_THAT(cells, SizeIs(36));
    EXPECT_EQ(*cells.rbegin(), 35);
  }
  EXPECT_NE(QuasiRandom(1, 0, 0), QuasiRandom(2, 0, 0));
}

TEST(SearchRangeTest, HasScalesAndIntegers) {
  EXPECT_EQ(RangeOf("algorithm.config.outer_lr", 0.01, 1, true).At(0.5), "0.1");
  EXPECT_EQ(RangeOf("algorithm.config.outer_lr", 1, 2).At(0.25), "1.25");
  EXPECT_EQ(RangeOf("algorithm.config.outer_momentum", 0.9999, 0.99999).At(0.5), "0.999945");
  EXPECT_EQ(RangeOf("algorithm.config.outer_momentum", 0, 1).At(0.999999), std::nullopt);
  const SearchRange whole = RangeOf("algorithm.config.fragments", 1, 4);
  EXPECT_EQ(whole.At(0.24), "1");
  EXPECT_EQ(whole.At(0.76), "4");
}

TEST(SearchRangeTest, AWinnerIsAtAnEdgeUntilATrialBeyondItHasLost) {
  const SearchRange range = RangeOf("algorithm.config.outer_lr", 1, 2);
  EXPECT_EQ(range.EdgeOf(1.7, {1.2, 1.8}, {}), 0);
  EXPECT_EQ(range.EdgeOf(1.8, {1.2, 1.8}, {}), 1);
  EXPECT_EQ(range.EdgeOf(1.05, {1.01, 1.8}, {}), -1);
  EXPECT_EQ(range.EdgeOf(3, {1.2}, {2.5, 3}), 1);
  EXPECT_EQ(range.EdgeOf(2.5, {1.2}, {2.5, 3}), 0);
  EXPECT_EQ(RangeOf("algorithm.config.blend", 0, 1).EdgeOf(0, {0.5}, {}), 0);
  EXPECT_EQ(RangeOf("algorithm.config.blend", 0.1, 1, true).EdgeOf(0, {0.5}, {}), 0);
}

TEST(SearchRangeTest, AFieldWithoutLimitsIsNotExtendedAcrossZero) {
  const auto range = [](double min, double max) {
    Axis axis;
    axis.set_min(min);
    axis.set_max(max);
    return SearchRange::Of(axis, *Axis::descriptor()->FindFieldByName("min")).value();
  };
  EXPECT_THAT(range(0, 1).Beyond(0.1, -1, 2), ElementsAre("-0.2", "-0.5"));
  EXPECT_THAT(range(0, 1).KeepingItsSign().Beyond(0.1, -1, 2), ElementsAre("0.05", "0"));
  EXPECT_EQ(range(0, 1).KeepingItsSign().EdgeOf(0, {0.5}, {}), 0);
  EXPECT_THAT(range(-1, 0).KeepingItsSign().Beyond(-0.1, 1, 1), ElementsAre("0"));
  EXPECT_THAT(range(-1, 1).KeepingItsSign().Beyond(-1, -1, 1), ElementsAre("-2"));
}

TEST(SearchRangeTest, ExtendsWithinTheValidValues) {
  EXPECT_THAT(RangeOf("algorithm.config.outer_lr", 1e-2, 1e2, true).Beyond(1e-2, -1, 2),
              ElementsAre("0.001", "0.0001"));
  const SearchRange momentum = RangeOf("algorithm.config.outer_momentum", 0.2, 0.9);
  EXPECT_THAT(momentum.Beyond(0.9, 1, 4), ElementsAre("0.92", "0.94", "0.96", "0.98"));
  EXPECT_THAT(momentum.Beyond(0.2, -1, 2), ElementsAre("0.1", "0"));
  const SearchRange whole = RangeOf("algorithm.config.fragments", 3, 4);
  EXPECT_THAT(whole.Beyond(4, 1, 3), ElementsAre("5", "6", "7"));
  EXPECT_THAT(whole.Beyond(3, -1, 4), ElementsAre("2", "1"));
}

TEST(SearchTest, ArmsGetEquallyManyTrialsAndBeginWithTheirOwnSetting) {
  const Expansion trials =
      Expand(absl::StrCat(kRate, R"(arm { name: "gossip" })", kDiloco)).value();
  EXPECT_THAT(trials.columns, ElementsAre("arm", "optimizer.config.lr",
                                          "algorithm.config.outer_momentum", "mixing.every_steps"));
  ASSERT_THAT(trials.runs, SizeIs(24));
  EXPECT_THAT(trials.combinations[0].values, ElementsAre("gossip", "0.05", "", ""));
  EXPECT_TRUE(trials.combinations[12].is_own);
  EXPECT_EQ(trials.combinations[12].values[2], "0.9");
  EXPECT_THAT(trials.combinations[12].assignments, ElementsAre("algorithm.name=diloco"));
  const Words steps = Column(trials, 3, 13);
  EXPECT_THAT(std::set<std::string>(steps.begin(), steps.end()), ElementsAre("2", "3", "4", "5"));
  for (const SweepRun& run : trials.runs) EXPECT_EQ(run.seed, 10001);
}

TEST(SearchTest, TrialsStayWhenArmsSeedsOrTrialsAreAdded) {
  const Expansion alone = Expand(absl::StrCat(kRate, kDiloco, "tune_trials: 4")).value();
  const Expansion more =
      Expand(absl::StrCat(kRate, R"(seeds: 5 tune_trials: 6 arm { name: "a" })", kDiloco)).value();
  EXPECT_EQ(Ids(alone, 0, 4), Ids(more, 6, 4));
}

TEST(SearchTest, ASmallSpaceIsTriedWhole) {
  const Expansion trials =
      Expand(R"(tune_trials: 5 tune { path: "algorithm.config.order" values: ["ATC", "AWC"] })")
          .value();
  EXPECT_THAT(Column(trials, 0), ElementsAre("AWC", "ATC"));
  EXPECT_THAT(ExpansionText(trials), HasSubstr("only 2 of 5 distinct trials"));
}

TEST(SearchTest, ArmsMayShareRunsButEquivalentOnesRunOnce) {
  const Expansion trials = Expand(absl::StrCat(kRate, R"(
    tune_trials: 3 arm { name: "a" } arm { name: "same" }
    arm { name: "b" tune { path: "optimizer.config.momentum" min: 0 max: 0.9 } })"))
                               .value();
  EXPECT_THAT(Column(trials, 0), ElementsAre("a", "a", "a", "b", "b", "b"));
  EXPECT_EQ(trials.runs[0].id, trials.runs[3].id);
  EXPECT_THAT(ExpansionText(trials), HasSubstr("dropped: the same run as a\n  same\n"));
}

TEST(SearchTest, OtherPointsReplaceExcludedOnes) {
  const Expansion trials = Expand(absl::StrCat(kRate, R"(
    tune_trials: 6 tune { path: "topology.name" values: ["ring", "complete"] }
    exclude { when: "topology.name=complete" })"))
                               .value();
  EXPECT_THAT(Column(trials, 1), AllOf(SizeIs(6), Each("ring")));
}

TEST(SearchTest, ExtendsOneFieldAtATimeAndDropsWhatCannotRun) {
  const SweepDefinition definition = Parse(R"(
    tune_trials: 3
    arm { name: "a" set: "algorithm.name=diloco" set: "mixing.every_steps=4"
          set: "algorithm.config.delay=2"
          tune { path: "algorithm.config.outer_lr" min: 0.3 max: 0.7 }
          tune { path: "algorithm.config.delay" min: 0 max: 2 } })")
                                         .value();
  const Expansion first = ExpandSweep(definition).value();
  EXPECT_THAT(PathsAtAnEdge(definition, first, {0, 1, 2}, 0),
              UnorderedElementsAre("algorithm.config.outer_lr", "algorithm.config.delay"));
  const Expansion second = ExtendTrials(definition, first, {0}, 1).value();
  EXPECT_THAT(Column(second, 1, 3), ElementsAre("0.8", "0.9", "0.7"));
  EXPECT_THAT(Column(second, 2, 3), ElementsAre("2", "2", "3"));
  ASSERT_THAT(second.dropped, SizeIs(1));  // A delay is less than every_steps.
  EXPECT_EQ(second.dropped[0].values[2], "4");
  EXPECT_THAT(PathsAtAnEdge(definition, second, {0, 1, 2, 3, 4, 5}, 0), IsEmpty());
  EXPECT_THAT(ExtendTrials(definition, first, {-1}, 1)->runs, SizeIs(3));
}

TEST(SearchTest, AGridMayHaveFieldsOfOneArm) {
  const Expansion grid = Expand(R"(
    arm { name: "a" }
    arm { name: "b" tune { path: "optimizer.config.momentum" values: ["0.5", "0.9"] } })")
                             .value();
  EXPECT_THAT(Column(grid, 1), ElementsAre("", "0.5", "0.9"));
}

TEST(SearchTest, AStoredSweepWithLocalStepsKeepsItsIntervals) {
  const auto intervals = [](const std::string& rest) {
    constexpr char kSeven[] = "base { algorithm { name: 'local_sgd' config { local_steps: 7 } }";
    const std::string base =
        absl::StrReplaceAll(kBase, {{"base {", kSeven}, {R"(tune_metric: "train_loss")", ""}});
    const std::string stored = absl::StrCat("# format_version: 6\n", base, rest);
    const Expansion expansion = ExpandSweep(ParseSweep(stored, "f", {}).value()).value();
    std::set<int> found;
    for (const SweepRun& run : expansion.runs) found.insert(run.config.mixing().every_steps());
    return found;
  };
  EXPECT_THAT(intervals("axis { path: 'algorithm.name' values: ['local_sgd', 'gossip'] }"),
              ElementsAre(1, 7));
  EXPECT_THAT(intervals("combine: RANDOM samples: 20 "
                        "axis { path: 'algorithm.config.local_steps' min: 2 max: 3 }"),
              ElementsAre(2, 3));
}

TEST(SearchTest, SaysWhatIsWrongWithASpace) {
  const auto error = [](const std::string& rest) {
    return std::string(Expand(rest).status().message());
  };
  const auto of = [&](const std::string& path, const std::string& range) {
    return error(absl::StrCat("tune { path: '", path, "' ", range, " }"));
  };
  EXPECT_THAT(of("optimizer.config.lr", "min: -1 max: 1"), HasSubstr("but the field must be "));
  EXPECT_THAT(of("optimizer.config.lr", "min: 0 max: 1 log: true"), HasSubstr("above 0"));
  EXPECT_THAT(of("optimizer.config.rl", "min: 1 max: 2"), HasSubstr("has no field \"rl\""));
  EXPECT_THAT(of("train.max_steps", "min: 1.5 max: 9"), HasSubstr("the field is an integer"));
  EXPECT_THAT(of("algorithm.config.order", "min: 0 max: 1"), HasSubstr("list its `values`"));
  EXPECT_THAT(error("tune_trials: 3"), HasSubstr("neither the sweep nor an arm has a `tune`"));
  EXPECT_THAT(error("tune_extensions: 1"), HasSubstr("no `tune` has a range"));
}

}  // namespace
}  // namespace starling
