#include "experiments/training/rehearsal/agreement.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

struct Checked {
  std::unique_ptr<Plan> plan;
  std::string text;
};

// Checks an experiment with these fields.
absl::StatusOr<Checked> Check(const std::string& fields, int workers = 4) {
  Experiment config;
  TextLocations locations;
  RETURN_IF_ERROR(
      ParseText(absl::StrCat("workers: ", workers, "\n", fields,
                             "\nmodel { name: \"quadratic\" } dataset { name: \"no_data\" }\n"
                             "train { local_batch_size: 1 max_steps: 1000 }\n"),
                "e.txt", &config, &locations));
  std::vector<std::string> notes;
  RETURN_IF_ERROR(ResolveExperiment(locations, &config, &notes));
  Checked checked;
  ASSIGN_OR_RETURN(checked.plan, MakePlan(config, locations));
  ASSIGN_OR_RETURN(checked.text, CheckAgreement(checked.plan.get(), locations));
  return checked;
}

constexpr char kRing[] = "topology { name: \"ring\" } ";

TEST(CheckAgreement, SaysHowFastWorkersComeTogether) {
  const auto ring = Check(kRing);
  ASSERT_TRUE(ring.ok()) << ring.status();
  EXPECT_EQ(ring->text, "    each mixing multiplies what workers differ in by 0.3333\n");
  EXPECT_NEAR(*ring->plan->disagreement_growth, 1.0 / 3, 1e-4);
  EXPECT_THAT(ring->plan->notes, IsEmpty());
  // cos(pi / 4) makes it 0.8047, and 0.8047^4 = 0.42.
  const auto larger = Check(kRing, /*workers=*/8);
  ASSERT_TRUE(larger.ok()) << larger.status();
  EXPECT_EQ(larger->text,
            "    each mixing multiplies what workers differ in by 0.8047\n"
            "    mixing { rounds: 4 } would leave less than half of it\n");
  const auto complete = Check("topology { name: \"complete\" }");
  ASSERT_TRUE(complete.ok()) << complete.status();
  EXPECT_EQ(complete->text, "    mixing makes all workers equal\n");
  EXPECT_EQ(complete->plan->disagreement_growth, 0);
}

TEST(CheckAgreement, NotesThatWorkersComeTogetherSlowly) {
  const auto slow = Check("topology { name: \"complete\" } mixing { gamma: 0.003 }");
  ASSERT_TRUE(slow.ok()) << slow.status();
  EXPECT_THAT(slow->plan->notes,
              ElementsAre("algorithm \"gossip\": its workers hardly reach consensus: over "
                          "\"complete\" each mixing multiplies the differences between workers by "
                          "0.9970"));
}

TEST(CheckAgreement, RefusesWhatNeverComesTogetherAndNamesAGammaThatDoes) {
  // A ring of four has the eigenvalue -1/3, at which D2 oscillates for ever.
  const auto d2 = Check(absl::StrCat(kRing, "\nalgorithm { name: \"d2\" }"));
  EXPECT_TRUE(absl::IsInvalidArgument(d2.status()));
  EXPECT_EQ(
      d2.status().message(),
      "e.txt:3:1: algorithm \"d2\": without gradients, over \"ring\" each mixing multiplies "
      "the differences between workers by 1.0000, so they never reach consensus; use mixing { "
      "gamma: 0.5 }, which makes it 0.8165. To train all the same, set mixing.allow_divergence");
  EXPECT_TRUE(Check(absl::StrCat(kRing, "algorithm { name: \"d2\" } mixing { gamma: 0.5 }")).ok());

  const auto stale = Check(absl::StrCat(kRing, "mixing { staleness: 1 }"));
  EXPECT_EQ(
      stale.status().message(),
      "e.txt: algorithm \"gossip\": without gradients, over \"ring\" each mixing multiplies "
      "the differences between workers by 1.1547, so they never reach consensus; use mixing { "
      "gamma: 0.5 }, which makes it 0.8165. To train all the same, set mixing.allow_divergence");
  EXPECT_NEAR(*RefusedGrowth(stale.status()), 1.1547, 1e-4);
  EXPECT_EQ(RefusedGrowth(absl::InvalidArgumentError("another")), std::nullopt);
}

TEST(CheckAgreement, NamesMomentumWhereThereIsSome) {
  const auto refused = Check(
      "topology { name: \"one_peer_exp\" } algorithm { name: \"noloco\" config { outer_momentum: "
      "0.9 "
      "} }",
      16);
  EXPECT_THAT(
      refused.status().message(),
      HasSubstr("over \"one_peer_exp\" each mixing multiplies the differences between workers "
                "by 1.07"));
  EXPECT_THAT(std::string(refused.status().message()),
              EndsWith(", or less momentum. To train all the same, set mixing.allow_divergence"));
}

TEST(CheckAgreement, AllowsWhatItIsToldToAllow) {
  const auto allowed = Check(absl::StrCat(kRing, "mixing { staleness: 1 allow_divergence: true }"));
  ASSERT_TRUE(allowed.ok()) << allowed.status();
  EXPECT_NEAR(*allowed->plan->disagreement_growth, 1.1547, 1e-4);
  ASSERT_EQ(allowed->plan->notes.size(), 1u);
  EXPECT_THAT(allowed->plan->notes[0],
              HasSubstr("so they never reach consensus, which mixing.allow_divergence allows"));
}

TEST(CheckAgreement, AsksNothingOfAlgorithmsWithoutATopology) {
  const auto centre = Check("algorithm { name: \"allreduce\" }");
  ASSERT_TRUE(centre.ok()) << centre.status();
  EXPECT_EQ(centre->text, "");
  EXPECT_EQ(centre->plan->disagreement_growth, 0);
}

TEST(CheckAgreement, SaysWhatIsTooLargeToMeasure) {
  const auto many = Check("topology { name: \"complete\" }", 300);
  ASSERT_TRUE(many.ok()) << many.status();
  EXPECT_EQ(many->text, "    whether mixing brings the workers together was not measured\n");
  EXPECT_EQ(many->plan->disagreement_growth, std::nullopt);
}

}  // namespace
}  // namespace starling
