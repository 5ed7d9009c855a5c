#include "experiments/plan/migration/upgrade.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/migration/corrections.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/plan/migration/hashed_text.h"
#include "experiments/plan/migration/removed_fields.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class UpgradeTest : public ::testing::Test {
 protected:
  // Returns mixing.every_steps of `text` with an arm that has `set`, and 0 if it stays open.
  int Interval(int format, const std::string& text, const std::vector<std::string>& set = {}) {
    std::string arm;
    for (const std::string& one : set) absl::StrAppend(&arm, "set: \"", one, "\" ");
    Experiment base;
    CHECK_OK(ParseInFormat(format, absl::StrCat(text, " arm { ", arm, "}"), "f", &base));
    const std::vector<std::string> stored(base.arm(0).set().begin(), base.arm(0).set().end());
    const std::vector<std::string> rewritten = RewriteAssignments(format, base, stored);
    config_ = base;
    std::vector<std::string> notes;
    for (const std::string& one : rewritten) CHECK_OK(SetField(&config_, one, &notes));
    UpgradeVariant(format, base, rewritten, &config_);
    return config_.mixing().every_steps();
  }

  Experiment config_;
};

constexpr char kSeven[] = "algorithm { name: 'local_sgd' config { local_steps: 7 } }";

TEST_F(UpgradeTest, LocalStepsBecomeTheIntervalOfMixing) {
  EXPECT_EQ(Interval(6, kSeven), 7);
  EXPECT_EQ(Interval(6, kSeven, {"algorithm.name=slow_momentum"}), 7);
  EXPECT_EQ(Interval(6, kSeven, {"algorithm.name=gossip"}), 0);
  EXPECT_EQ(Interval(6, kSeven, {"algorithm.config.local_steps=1e12"}), 2147483647);
  EXPECT_EQ(Interval(6, "", {"algorithm={name: 'slowmo' config {local_steps: 5 beta: 0.25}}"}), 5);
  EXPECT_THAT(PrintText(config_), HasSubstr("beta: 0.25"));
}

TEST_F(UpgradeTest, OfBothFieldsTheOneAssignedLastWinsAndElseLocalSteps) {
  const std::string both = std::string(kSeven) + "mixing { every_steps: 3 }";
  EXPECT_EQ(Interval(6, both), 7);
  EXPECT_EQ(Interval(6, both, {"algorithm.name=gossip"}), 3);
  EXPECT_EQ(Interval(1, both, {"mixing.every_steps=1"}), 1);
  EXPECT_EQ(Interval(1, both, {"mixing.every_steps=1", "algorithm.config.local_steps=9"}), 9);
}

TEST_F(UpgradeTest, WithNeitherFieldTheFormatDecides) {
  EXPECT_EQ(Interval(1, "algorithm { name: 'local_sgd' }"), 4);
  EXPECT_EQ(Interval(1, "mixing { every_steps: 2 }", {"algorithm.name=slowmo"}), 48);
  EXPECT_EQ(Interval(2, "mixing { every_steps: 2 }", {"algorithm.name=slowmo"}), 2);
  EXPECT_EQ(Interval(2, "algorithm { name: 'slowmo' }"), 0);
}

TEST_F(UpgradeTest, LabelsAreNamesAndCompressionIsDropped) {
  CHECK_OK(ParseInFormat(1, "compression { per: TENSOR } arm { label: 'a' }", "f", &config_));
  EXPECT_EQ(config_.arm(0).name(), "a");
  EXPECT_THAT(RewriteAssignments(1, config_, {"compression.name=none", "seed=2"}),
              ElementsAre("seed=2"));
}

TEST_F(UpgradeTest, TodaysFormatHasNoRemovedField) {
  for (const char* text : {kSeven, "compression { per: TENSOR }", "arm { label: 'a' }"}) {
    EXPECT_THAT(std::string(ParseInFormat(kFormatVersion, text, "f", &config_).message()),
                HasSubstr("has no field"));
  }
}

TEST_F(UpgradeTest, TheHashedTextOfAStoredRunHasItsRemovedFields) {
  constexpr char kStored[] = R"(seed: 1
algorithm {
  name: "slowmo"
  config {
    [type.googleapis.com/starling.SlowMoConfig] {
      local_steps: 48
      beta: 0.5
    }
  }
}
compression {
  name: "none"
  per: TENSOR
}
train {
  max_steps: 3
}
)";
  CHECK_OK(ParseWithoutRemovedFields(kStored, "f", &config_));
  EXPECT_EQ(HashedTextOfRun(PrintText(config_), kStored), kStored);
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

TEST_F(UpgradeTest, OnlyTheFirstRevisionOfOverlappedDilocoHasAChangedRule) {
  const auto corrections = [](const std::string& fields) {
    const std::string text =
        absl::StrCat("algorithm { name: 'overlapped_diloco' config { ", fields, " } }");
    Experiment config;
    CHECK_OK(ParseInFormat(6, text, "f", &config));
    RunSymptoms symptoms;
    symptoms.stored_config = text;
    return CorrectionsSince(6, config, symptoms);
  };
  EXPECT_THAT(corrections("scale_inner_lr: true"), ElementsAre(HasSubstr("has changed")));
  EXPECT_THAT(corrections("spike_factor: 10 revision: 1"), ElementsAre(HasSubstr("has changed")));
  EXPECT_THAT(corrections("scale_inner_lr: true revision: 2"), IsEmpty());
  EXPECT_THAT(corrections("delay: 1"), IsEmpty());
}

}  // namespace
}  // namespace starling
