#include <vector>

#include "experiments/sweep/testing/launcher_conformance.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::vector<LauncherCase> Cases() { return {{"Here", "mpirun", ""}}; }

INSTANTIATE_TEST_SUITE_P(Mpirun, LauncherConformanceTest, testing::ValuesIn(Cases()),
                         LauncherCaseName);

}  // namespace
}  // namespace starling
