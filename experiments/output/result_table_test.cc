#include "experiments/output/result_table.h"

#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

VariantResult Row(const std::string& name) {
  return {name,
          "done",
          {{"wall_seconds", 12.34},
           {"consensus_distance", 0.01234},
           {"bytes_sent_per_worker", 2.5e6},
           {"eval_loss", 0.3},
           {"worker_loss/least", 0.25},
           {"worker_loss/most", 0.5}},
          std::nullopt};
}

VariantResult WithAccuracy(VariantResult row) {
  row.numbers.insert(
      {{"eval_accuracy", 0.91254}, {"worker_accuracy/least", 0.75}, {"worker_accuracy/most", 1}});
  return row;
}

// Returns the lines of the variants, without the two lines of heading before them.
std::vector<std::string> Rows(const std::string& metric, const std::vector<VariantResult>& rows) {
  std::vector<std::string> lines = absl::StrSplit(ResultTable(metric, rows), '\n');
  for (const std::string& line : lines) EXPECT_LE(line.size(), 80u) << line;
  EXPECT_EQ(lines.back(), "");
  return {lines.begin() + 2, lines.end() - 1};
}

std::vector<std::string> Words(const std::string& row) {
  return absl::StrSplit(row, ' ', absl::SkipEmpty());
}

TEST(ResultTableTest, ComparesAccuracies) {
  const std::vector<VariantResult> table = {WithAccuracy(Row("gossip")),
                                            WithAccuracy(Row("other"))};
  const std::vector<std::string> rows = Rows("eval_accuracy", table);
  ASSERT_EQ(rows.size(), 2u);
  EXPECT_THAT(Words(rows[0]), ElementsAre("gossip", "done", "0.9125", "0.7500", "-", "1.0000",
                                          "0.0123", "2.5", "12.3"));
  EXPECT_EQ(rows[0].size(), rows[1].size());
  EXPECT_THAT(ResultTable("eval_accuracy", table), HasSubstr(" accuracy      over workers "));
}

TEST(ResultTableTest, SimulatedSecondsAreTheLastColumn) {
  std::vector<VariantResult> table = {WithAccuracy(Row("allreduce")), WithAccuracy(Row("other"))};
  table[0].simulated_seconds = 61.27;
  const std::vector<std::string> rows = Rows("eval_accuracy", table);
  EXPECT_THAT(Words(rows[0]), ElementsAre("allreduce", "done", "0.9125", "0.7500", "-", "1.0000",
                                          "0.0123", "2.5", "12.3", "61.3"));
  EXPECT_EQ(Words(rows[1]).back(), "-");
  EXPECT_EQ(rows[0].size(), rows[1].size());
}

TEST(ResultTableTest, ComparesLosses) {
  EXPECT_THAT(Words(Rows("eval_loss", {Row("a")})[0]),
              ElementsAre("a", "done", "0.3", "0.25", "-", "0.5", "0.0123", "2.5", "12.3"));
  EXPECT_THAT(ResultTable("eval_loss", {Row("a")}), HasSubstr(" loss "));
}

TEST(ResultTableTest, WithSeveralSeedsTheIntervalTakesThePlaceOfTheWorkers) {
  VariantResult repeated = Row("repeated");
  repeated.status = "3 of 3";
  repeated.numbers["validation/loss"] = 0.4;
  repeated.interval = {-0.125, 0.925};
  const std::vector<VariantResult> table = {repeated, Row("once")};
  const std::vector<std::string> rows = Rows("validation/loss", table);
  EXPECT_THAT(Words(rows[0]), ElementsAre("repeated", "3", "of", "3", "0.4", "-0.125", "-", "0.925",
                                          "0.0123", "2.5", "12.3"));
  EXPECT_THAT(Words(rows[1]), ElementsAre("once", "done", "-", "-", "0.0123", "2.5", "12.3"));
  EXPECT_THAT(ResultTable("validation/loss", table), HasSubstr(" result     95 % interval "));
}

TEST(ResultTableTest, ColumnsStandWhateverTheNumbers) {
  VariantResult large = Row("large");
  large.numbers = {{"eval_loss", 1.23456e99},         {"worker_loss/least", 1.23456e-99},
                   {"worker_loss/most", 1.23456e99},  {"consensus_distance", 1.23456e-99},
                   {"bytes_sent_per_worker", 2.5e13}, {"wall_seconds", 1234567.8}};
  EXPECT_THAT(Words(Rows("eval_loss", {large})[0]),
              ElementsAre("large", "done", "1.235e+99", "1.2e-99", "-", "1.2e+99", "1.23e-99",
                          "2.5e+07", "1234568"));
  const VariantResult pending = {"later", "interrupted", {}, std::nullopt};
  EXPECT_THAT(Words(Rows("eval_loss", {pending})[0]),
              ElementsAre("later", "interrupted", "-", "-", "-", "-", "-"));
}

TEST(ResultTableTest, AVariantWithoutClassesBesideOneWithThem) {
  const std::vector<std::string> rows =
      Rows("eval_accuracy", {WithAccuracy(Row("classes")), Row("none")});
  ASSERT_EQ(rows.size(), 2u);
  EXPECT_THAT(Words(rows[1]), ElementsAre("none", "done", "-", "-", "0.0123", "2.5", "12.3"));
}

TEST(ResultTableTest, ALongNameGetsALineOfItsOwn) {
  const std::vector<std::string> rows =
      Rows("eval_loss", {Row("gossip_with_adam_over_a_ring_of_sixteen"), Row("x")});
  ASSERT_EQ(rows.size(), 3u);
  EXPECT_EQ(rows[0], "gossip_with_adam_over_a_ring_of_sixteen");
  EXPECT_EQ(Words(rows[1])[0], "done");
  EXPECT_EQ(rows[1].size(), rows[2].size());
}

TEST(TargetTableTest, SaysWhoHasReachedTheTargetAndWhen) {
  EXPECT_EQ(TargetTable({Row("a")}), "");
  VariantResult reached = Row("reached"), missed = Row("missed"),
                seeds = Row("of_several_seeds_with_a_name_beyond_the_room");
  VariantResult edges = Row("edges");
  reached.numbers.insert({{"target_loss", 0.5},
                          {"steps_to_target", 12300},
                          {"seconds_to_target", 12.345},
                          {"bytes_to_target", 2.5e6},
                          {"sim_seconds", 20}});
  missed.numbers.insert({{"target_accuracy", 0.9125}});
  seeds.numbers.insert({{"target_loss", 0.5}});
  seeds.reached = "2 of 3";
  edges.numbers.insert({{"target_mrr", 0.5}});
  EXPECT_EQ(TargetTable({reached, missed, Row("without"), edges, seeds}),
            "\narm         target             reached     steps     seconds    MB sent\n"
            "            (validation)                                     per worker\n"
            "reached     loss 0.5               yes     12300   12.35 sim        2.5\n"
            "missed      accuracy 0.9125         no         -           -          -\n"
            "edges       mrr 0.5                 no         -           -          -\n"
            "of_several_seeds_with_a_name_beyond_the_room\n"
            "            loss 0.5            2 of 3         -           -          -\n");
}

TEST(TrafficTableTest, AddsUpWhatTheVariantsHaveCounted) {
  VariantResult counted, older;
  counted.name = "diloco";
  counted.numbers = {{"bytes_sent_per_worker", 5e5},
                     {"measurement_bytes_per_worker", 1.25e5},
                     {"checkpoint_bytes_per_worker", 2e6},
                     {"control_bytes_per_worker", 1e3}};
  older.numbers = {{"bytes_sent_per_worker", 5e5}};
  EXPECT_EQ(TrafficTable({counted, older}),
            "\nMB per worker    training     measuring   checkpoints       control        total\n"
            "diloco                0.5         0.125             2         0.001        2.626\n");
  EXPECT_EQ(TrafficTable({older}), "");
}

TEST(ResultTableTest, ARowStaysOnOneLineWhereTheTerminalHasRoom) {
  const std::vector<std::string> rows = Rows("eval_loss", {Row("one_peer_exp"), Row("x")});
  ASSERT_EQ(rows.size(), 2u);
  EXPECT_EQ(rows[0].size(), rows[1].size());
  const std::string name(50, 'n');
  setenv("COLUMNS", "120", 1);
  EXPECT_THAT(ResultTable("eval_loss", {Row(name)}), HasSubstr(name + " done"));
  unsetenv("COLUMNS");
}

}  // namespace
}  // namespace starling
