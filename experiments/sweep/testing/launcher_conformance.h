// Tests that every launcher passes. A plug-in's test lists its configs:
//
//   std::vector<LauncherCase> Cases() { return {{"Fresh", "local", "fresh_processes: true"}}; }
//   INSTANTIATE_TEST_SUITE_P(Local, LauncherConformanceTest, testing::ValuesIn(Cases()),
//                            LauncherCaseName);
//
// The launcher gets a real session on a sweep of three runs. Each run must be trained once, with
// all arguments of SweepSession::TrainCommand, whatever the directory is called. A run that fails
// is no error. --jobs, --fail_fast, --retry_failed and --resume hold. Launch returns when it is
// asked to stop, also in the middle of a run. Runs are forked if the launcher allows that.
//
// Nothing is computed: the test's own program stands in for `starling train` and `starling sweep`.
// So this library has the test's main, and is the `test_main` of plugin_library.
#ifndef EXPERIMENTS_SWEEP_TESTING_LAUNCHER_CONFORMANCE_H_
#define EXPERIMENTS_SWEEP_TESTING_LAUNCHER_CONFORMANCE_H_

#include <map>
#include <string>

#include "gtest/gtest.h"

namespace starling {

struct LauncherCase {
  std::string name;    // of the test, in letters and digits
  std::string plugin;  // its registered name
  std::string config;  // in text format; with --jobs=1 it must have one run at a time

  // Shell scripts that stand in for the programs that it calls, such as sbatch or ssh, by name.
  // Each test has them in a new folder at the front of the PATH.
  std::map<std::string, std::string> programs = {};

  double seconds_to_stop = 20;  // how long Launch may take to return once it is asked to
};

inline std::string LauncherCaseName(const testing::TestParamInfo<LauncherCase>& info) {
  return info.param.name;
}

class LauncherConformanceTest : public testing::TestWithParam<LauncherCase> {};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_TESTING_LAUNCHER_CONFORMANCE_H_
