#include "experiments/plan/migration/earlier_defaults.h"

#include <string>

#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/experiment.pb.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// A made-up history, with the kinds of change that the real one does not have yet.
constexpr FieldChange kHistory[] = {
    {5, FieldChange::kAdded, "SgdConfig.momentum", "0.5"},
    {5, FieldChange::kAdded, "Experiment.checkpoint", ""},
    {5, FieldChange::kAdded, "Checkpoint.keep", "2"},
    {5, FieldChange::kAdded, "Checkpoint.every_steps", "0"},
    {5, FieldChange::kAdded, "Experiment.schedule", "{ name: \"constant\" }"},
    {6, FieldChange::kNewDefault, "SgdConfig.momentum", "0.25"},
    {6, FieldChange::kNewDefault, "Experiment.algorithm", "{ name: \"slowmo\" }"},
    {6, FieldChange::kNewDefault, "SlowMoConfig.beta", "0.125"},
};

Experiment ReadAs(int format, const std::string& text) {
  Experiment config;
  CHECK_OK(ParseText(text, "f", &config));
  FillDefaultsOf(format, &config, kHistory);
  CHECK_OK(ResolveAndValidate(&config));
  return config;
}

TEST(EarlierDefaultsTest, AnOpenFieldMeansWhatItMeantThen) {
  EXPECT_THAT(PrintText(ReadAs(4, "").optimizer()), HasSubstr("momentum: 0.5\n"));
  EXPECT_THAT(PrintText(ReadAs(5, "").optimizer()), HasSubstr("momentum: 0.25\n"));
  EXPECT_THAT(PrintText(ReadAs(6, "").optimizer()), HasSubstr("momentum: 0\n"));
  EXPECT_THAT(PrintText(ReadAs(4, "optimizer { config { momentum: 0 } }").optimizer()),
              HasSubstr("momentum: 0\n"));
}

TEST(EarlierDefaultsTest, AnEarlierDefaultPluginHasItsEarlierDefaults) {
  EXPECT_THAT(PrintText(ReadAs(5, "").algorithm()), HasSubstr("beta: 0.125\n"));
  EXPECT_EQ(ReadAs(6, "").algorithm().name(), "gossip");
}

TEST(EarlierDefaultsTest, AddedFieldsAreOmittedOnlyWhereTheyChangeNothing) {
  Experiment config = ReadAs(4, "");
  config.mutable_checkpoint()->clear_all_reduce_average();  // which kHistory does not know
  OmitFieldsAddedAfter(4, &config, kHistory);
  EXPECT_THAT(PrintText(config), Not(HasSubstr("momentum")));
  EXPECT_FALSE(config.has_checkpoint());
  EXPECT_FALSE(config.has_schedule());

  config = ReadAs(6, "checkpoint { keep: 3 }");
  config.mutable_checkpoint()->clear_all_reduce_average();  // which kHistory does not know
  OmitFieldsAddedAfter(4, &config, kHistory);
  EXPECT_THAT(PrintText(config), HasSubstr("momentum: 0\n"));
  EXPECT_EQ(PrintText(config.checkpoint()), "keep: 3\n");
}

}  // namespace
}  // namespace starling
