#include "experiments/plan/migration/upgrade.h"

#include <string>
#include <vector>

#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/migration/corrections.h"
#include "experiments/plan/migration/format_version.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class UpgradeTest : public ::testing::Test {
 protected:
  // Returns mixing.every_steps of a variant of `text`, and 0 if it stays open.
  int Interval(int format, const std::string& text, const std::vector<std::string>& set = {}) {
    Experiment base;
    CHECK_OK(ParseText(text, "f", &base));
    config_ = base;
    notes_.clear();
    for (const std::string& one : set) CHECK_OK(SetExperimentField(&config_, one, &notes_));
    UpgradeVariant(format, base, set, &config_);
    MoveDeprecatedFields(&config_, &notes_);
    return config_.mixing().every_steps();
  }

  Experiment config_;
  std::vector<std::string> notes_;
};

constexpr char kSeven[] = "algorithm { name: 'local_sgd' config { local_steps: 7 } }";

TEST_F(UpgradeTest, LocalStepsBecomeTheIntervalOfMixing) {
  EXPECT_EQ(Interval(kFormatVersion, kSeven), 7);
  EXPECT_THAT(notes_, ElementsAre("algorithm.config.local_steps is deprecated and read as "
                                  "mixing.every_steps; with neither, \"local_sgd\" averages after "
                                  "every step, where release 4f9cbba took 4 local steps "
                                  "(docs/upgrade.md)"));
  EXPECT_EQ(Interval(kFormatVersion, kSeven, {"algorithm.name=slow_momentum"}), 7);
  EXPECT_EQ(Interval(kFormatVersion, kSeven, {"algorithm.name=gossip"}), 0);
  EXPECT_EQ(Interval(kFormatVersion, kSeven, {"algorithm.config.local_steps=1e12"}), 2147483647);
}

TEST_F(UpgradeTest, OfBothFieldsTheOneAssignedLastWinsAndElseLocalSteps) {
  const std::string both = std::string(kSeven) + "mixing { every_steps: 3 }";
  EXPECT_EQ(Interval(kFormatVersion, both), 7);
  EXPECT_THAT(notes_[0], HasSubstr("mixing.every_steps 3 is dropped"));
  EXPECT_EQ(Interval(1, both, {"mixing.every_steps=1"}), 1);
  EXPECT_EQ(Interval(1, both, {"mixing.every_steps=1", "algorithm.config.local_steps=9"}), 9);
}

TEST_F(UpgradeTest, WithNeitherFieldTheFormatDecides) {
  EXPECT_EQ(Interval(1, "algorithm { name: 'local_sgd' }"), 4);
  EXPECT_EQ(Interval(1, "mixing { every_steps: 2 }", {"algorithm.name=slowmo"}), 48);
  EXPECT_EQ(Interval(2, "mixing { every_steps: 2 }", {"algorithm.name=slowmo"}), 2);
  EXPECT_EQ(Interval(2, "algorithm { name: 'slowmo' }"), 0);
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("took 48 local steps")));
}

TEST_F(UpgradeTest, ThePlaceholderForCompressionTakesOnlyWhatItTook) {
  Interval(kFormatVersion, "", {"compression={name: \"none\" per: BUCKET}"});
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("compression is deprecated")));
  EXPECT_THAT(SetExperimentField(&config_, "compression.name=top_k", &notes_).message(),
              HasSubstr("use mixing.compressor"));
}

TEST_F(UpgradeTest, NotesOnDeprecatedFieldsAreAlsoListedApart) {
  CHECK_OK(ParseText(kSeven, "f", &config_));
  std::vector<std::string> apart;
  for (const char* set : {"mixing.every_steps=2", "algorithm.config.local_steps=3",
                          "algorithm.name=gossip", "compression.name=none"}) {
    CHECK_OK(SetExperimentField(&config_, set, &notes_, &apart));
  }
  ASSERT_THAT(notes_,
              ElementsAre(HasSubstr("replaces"), HasSubstr("dropped"), HasSubstr("compression")));
  EXPECT_THAT(apart, ElementsAre(notes_[0], notes_[2]));
}

TEST_F(UpgradeTest, CorrectionsAreNamedForEarlierRunsThatTheyConcern) {
  config_.mutable_dataset()->set_name("text");
  EXPECT_THAT(CorrectionsSince(1, config_), IsEmpty());
  config_.mutable_train()->set_micro_batches(2);
  EXPECT_THAT(CorrectionsSince(1, config_), ElementsAre(HasSubstr("train.micro_batches")));
  EXPECT_THAT(CorrectionsSince(kFormatVersion, config_, {true, true}), IsEmpty());
  config_.mutable_conditions()->set_sampled_workers(2);
  EXPECT_THAT(CorrectionsSince(4, config_), IsEmpty());
  EXPECT_THAT(CorrectionsSince(4, config_, {false, false, /*lacks_version=*/true}),
              ElementsAre(HasSubstr("batch norm")));
}

}  // namespace
}  // namespace starling
