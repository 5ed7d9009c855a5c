// Lets a replay or a resumed run multiply matrices as the recorded run did.
#ifndef EXPERIMENTS_LAUNCH_RECORDED_CPU_H_
#define EXPERIMENTS_LAUNCH_RECORDED_CPU_H_

#include <string>

namespace starling {

// Calls KeepMklBranch (core/cpu_level.h) with what the run, or the first of its arms, has recorded.
// Does nothing without a readable manifest; whoever reads the run next reports that.
void KeepMklBranchOf(const std::string& run_directory);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_RECORDED_CPU_H_
