#include "experiments/sites/history.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

EraRecord EraFrom(int64_t step, const std::vector<int>& workers) {
  return {step, workers, {}, 0, "", ""};
}

std::string Verdict(const CommittedHistory& own, const CommittedHistory& store) {
  const std::optional<HistoryConflict> conflict = FindConflict(own, store);
  if (!conflict) return "fits";
  return absl::StrCat(conflict->own_step, " against ", conflict->store_step,
                      conflict->fork ? absl::StrCat(" from ", *conflict->fork) : "");
}

class HistoryTest : public ::testing::Test {
 protected:
  const EraRecord first_ = EraFrom(0, {0, 1, 2});
  const EraRecord ours_ = EraFrom(20, {0, 2}), theirs_ = EraFrom(20, {1, 2});
};

TEST_F(HistoryTest, ASiteThatIsEmptyLevelOrBehindFits) {
  const CommittedHistory store{{first_, theirs_}, {{60, 6}, {50, 5}}};
  EXPECT_EQ(Verdict({}, store), "fits");
  EXPECT_EQ(Verdict(store, store), "fits");
  EXPECT_EQ(Verdict({{first_, theirs_}, {{50, 5}}}, store), "fits");
  EXPECT_EQ(Verdict({{first_, theirs_}, {{30, 3}}}, store), "fits");
  EXPECT_EQ(Verdict({{first_}, {{20, 2}}}, store), "fits");
  EXPECT_EQ(Verdict({{}, {{10, 1}}}, {{theirs_}, {{20, 2}}}), "fits");  // begun without a store
}

TEST_F(HistoryTest, AnEraWithoutACheckpointIsNoConflict) {
  EXPECT_EQ(Verdict({{first_, ours_}, {{20, 2}}}, {{first_, theirs_}, {{60, 6}}}), "fits");
}

TEST_F(HistoryTest, ASiteThatIsAheadDoesNotFit) {
  EXPECT_EQ(Verdict({{first_}, {{605, 9}, {20, 2}}}, {{first_}, {{20, 2}}}), "605 against 20");
  EXPECT_EQ(Verdict({{first_}, {{10, 1}}}, {{first_}, {}}), "10 against 0");
  EXPECT_EQ(Verdict({{first_, ours_}, {{605, 9}}}, {{first_}, {{20, 2}}}),
            "605 against 20 from 20");
}

TEST_F(HistoryTest, NorDoesOneThatTheStoreHasOvertakenOnAnotherWay) {
  const CommittedHistory store{{first_, theirs_}, {{60, 6}, {50, 5}}};
  EXPECT_EQ(Verdict({{first_, ours_}, {{60, 7}}}, store), "60 against 60 from 20");
  EXPECT_EQ(Verdict({{first_, ours_}, {{55, 7}}}, store), "55 against 60 from 20");
  EXPECT_EQ(Verdict({{first_, ours_}, {{30, 7}}}, store), "30 against 60 from 20");
  // The others were restored from backups of the era in which this site went on.
  EXPECT_EQ(Verdict({{first_}, {{30, 7}}}, store), "30 against 60 from 20");
}

TEST_F(HistoryTest, ADamagedManifestCountsByItsStep) {
  EXPECT_EQ(Verdict({{first_}, {{20, 0}}}, {{first_}, {{20, 2}}}), "fits");
  EXPECT_EQ(Verdict({{first_}, {{30, 0}}}, {{first_}, {{20, 2}}}), "30 against 20");
}

}  // namespace
}  // namespace starling
