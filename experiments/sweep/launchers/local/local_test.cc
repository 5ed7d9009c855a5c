#include <vector>

#include "experiments/sweep/testing/launcher_conformance.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::vector<LauncherCase> Cases() {
  return {{"Forked", "local", ""}, {"Fresh", "local", "fresh_processes: true"}};
}

INSTANTIATE_TEST_SUITE_P(Local, LauncherConformanceTest, testing::ValuesIn(Cases()),
                         LauncherCaseName);

}  // namespace
}  // namespace starling
