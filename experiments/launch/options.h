// Flags that several verbs share. A verb's own struct of options has these among its fields.
#ifndef EXPERIMENTS_LAUNCH_OPTIONS_H_
#define EXPERIMENTS_LAUNCH_OPTIONS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/launch/flags.h"
#include "experiments/launch/launch.h"

namespace starling {

// Says which config a verb takes: that of a file, or the one that is part of the program if no file
// is named. `set` changes single fields of it.
struct ConfigOptions {
  std::string config;
  std::vector<std::string> set;  // "path=value", in order
  // The directory of the run that is resumed, whose defaults and recipe hold. It is no flag.
  std::string resumed_run;

  void AddTo(Flags* flags,
             const std::string& help = "config file, or the name of an experiment's recipe");
};

// Says how many workers compute at the same time, and whether mpirun starts them as processes.
struct WorkerOptions {
  int cores = 0;
  int np = 0;
  std::string hosts;

  void AddTo(Flags* flags);

  // Returns INVALID_ARGUMENT if --cores is negative.
  absl::Status Check() const;

  // Returns --cores, or without that the number of cores of this machine.
  int Cores() const;

  // Returns whether --np or --hosts ask for processes. StartOf says how to start them, and
  // RunProcesses does it.
  bool StartsProcesses() const { return np != 0 || !hosts.empty(); }

  // Returns how mpirun starts this program again, once per worker, with the flags of
  // `command_line`, which is that of this process. Its errors are those of MpirunCommand.
  absl::StatusOr<ProcessStart> StartOf(const std::vector<std::string>& command_line) const;
};

// Says which vector instructions this process uses, which decides on the bits of results.
struct CpuOption {
  std::string level = "native";

  void AddTo(Flags* flags);

  // Fixes the level for all libraries and our own kernels. Where the level has to be known before
  // libraries are loaded, this executes the program once more. Its errors are those of FixCpuLevel.
  absl::Status Fix(char** argv) const;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_OPTIONS_H_
