// Stands in for the program `starling` in tests of launchers. Its `sweep` works on a sweep
// directory as the launcher "local" does. Its `train` computes nothing: it notes its arguments and
// ends the run.
#ifndef EXPERIMENTS_SWEEP_TESTING_STAND_IN_H_
#define EXPERIMENTS_SWEEP_TESTING_STAND_IN_H_

#include <optional>

namespace starling {

// Suffixes of a run's directory. `train` adds a line to the first file, with a tab after each
// argument. If the second exists it fails, and as long as the third does it has the status
// "running".
inline constexpr char kCommandsSuffix[] = ".commands";
inline constexpr char kFailsSuffix[] = ".fails";
inline constexpr char kWaitsSuffix[] = ".waits";

// Returns the exit code, or nothing if argv[1] is neither `train` nor `sweep`.
std::optional<int> RunStandIn(char** argv);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_TESTING_STAND_IN_H_
