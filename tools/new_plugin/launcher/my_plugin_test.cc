#include <vector>

#include "experiments/sweep/testing/launcher_conformance.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::vector<LauncherCase> Cases() {
  return {{"Default", "my_plugin", ""}, {"Nice", "my_plugin", "before: 'nice'"}};
}

INSTANTIATE_TEST_SUITE_P(MyPlugin, LauncherConformanceTest, testing::ValuesIn(Cases()),
                         LauncherCaseName);

}  // namespace
}  // namespace starling
