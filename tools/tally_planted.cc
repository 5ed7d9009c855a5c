// Cases of every outcome, whose output tally_cases_test.py reads.
#include "gtest/gtest.h"

namespace {

TEST(Planted, Passes) { EXPECT_EQ(1, 1); }
TEST(Planted, Fails) { EXPECT_EQ(1, 2); }
TEST(Planted, Skips) { GTEST_SKIP() << "in two\nlines"; }
TEST(Planted, DISABLED_Case) {}
TEST(DISABLED_Suite, Case) {}

class SkippedSuite : public testing::Test {
 protected:
  static void SetUpTestSuite() { GTEST_SKIP() << "as a whole"; }
};

TEST_F(SkippedSuite, Case) {}

}  // namespace
