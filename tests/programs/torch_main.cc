// Tests that compute with LibTorch fix the vector level as the driver does.
#include "core/cpu_level.h"
#include "core/status.h"
#include "tests/programs/chosen_cases.h"

int main(int argc, char** argv) {
  CHECK_OK(starling::FixCpuLevel("native", argv));
  return starling::RunChosenCases(argc, argv);
}
