#include <vector>

#include "experiments/sweep/testing/launcher_conformance.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Stand-ins for a cluster of one job; tests/slurm has a real one. The launcher asks squeue only
// twice a minute, so sbatch returns once the job has ended or is in a run that waits.
constexpr char kSbatch[] = R"sh(
queued=$(dirname "$0")/queued folder=$(dirname "$2")
touch "$queued"
{ bash "$2"; rm "$queued"; } < /dev/null >> "$folder/1.log" 2>&1 &
while [ -e "$queued" ] && ! grep -qs running "$folder"/../runs/*/STATUS; do sleep 0.01; done
echo 7)sh";
constexpr char kSqueue[] = R"sh([ ! -e "$(dirname "$0")/queued" ] || echo 7_1 RUNNING)sh";

std::vector<LauncherCase> Cases() {
  LauncherCase one_job = {"OneJob", "slurm", ""};
  one_job.programs = {{"sbatch", kSbatch}, {"squeue", kSqueue}};
  return {one_job};
}

INSTANTIATE_TEST_SUITE_P(Slurm, LauncherConformanceTest, testing::ValuesIn(Cases()),
                         LauncherCaseName);

}  // namespace
}  // namespace starling
