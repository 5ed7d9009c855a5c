// A test program that links this skips all its cases where Python has no module torch.
#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "core/python/find_python.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

class SkipWithoutTorch : public testing::Environment {
  void SetUp() override {
    const absl::Status found = FindPython().status();
    if (absl::StrContains(found.message(), "has no module torch")) GTEST_SKIP() << found.message();
  }
};

[[maybe_unused]] const testing::Environment* const skip_without_torch =
    testing::AddGlobalTestEnvironment(new SkipWithoutTorch);

}  // namespace
}  // namespace starling
