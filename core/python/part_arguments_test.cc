#include "core/python/part_arguments.h"

#include <string>

#include "gtest/gtest.h"

namespace starling {
namespace {

std::string CallWithBeta(absl::string_view text, absl::string_view value) {
  auto call = PythonCall::Parse(text);
  if (!call) return "no call";
  call->Set("beta", value);
  return call->text();
}

TEST(PythonCallTest, AddsOrReplacesAKeyword) {
  EXPECT_EQ(CallWithBeta("Mine()", "0.5"), "Mine(beta=0.5)");
  EXPECT_EQ(CallWithBeta("Mine(3, beta = 1, k=2,)", "1e-3"), "Mine(3, beta=1e-3, k=2)");
}

TEST(PythonCallTest, LeavesBracketsAndStringsAlone) {
  EXPECT_EQ(CallWithBeta(R"(Mine(a=dict(b=1, beta=2), s='\', beta=)'))", "3"),
            R"(Mine(a=dict(b=1, beta=2), s='\', beta=)', beta=3))");
}

TEST(PythonCallTest, WritesValuesAsPythonsLiterals) {
  EXPECT_EQ(CallWithBeta("Mine()", "true"), "Mine(beta=True)");
  EXPECT_EQ(CallWithBeta("Mine()", "None"), "Mine(beta=None)");
  EXPECT_EQ(CallWithBeta("Mine()", "top-k"), "Mine(beta='top-k')");
  EXPECT_EQ(CallWithBeta("Mine()", "inf"), "Mine(beta=float('inf'))");
  EXPECT_EQ(CallWithBeta("Mine()", "[1, 2]"), "Mine(beta=[1, 2])");
}

TEST(PythonCallTest, TakesOnlyASingleCall) {
  for (const char* text : {"mine", "Mine(1).other(2)", "Mine([)", "(Mine())", "Mine('a)"}) {
    EXPECT_EQ(CallWithBeta(text, "1"), "no call") << text;
  }
}

}  // namespace
}  // namespace starling
