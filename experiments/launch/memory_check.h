// Holds the estimated memory of a run against the limits of this machine.
#ifndef EXPERIMENTS_LAUNCH_MEMORY_CHECK_H_
#define EXPERIMENTS_LAUNCH_MEMORY_CHECK_H_

#include <string>

#include "absl/status/statusor.h"
#include "experiments/launch/flags.h"
#include "experiments/launch/jobs.h"

namespace starling {

struct MemoryOption {
  bool skip = false;

  void AddTo(Flags* flags);

  // Also true if STARLING_SKIP_MEMORY_CHECK is 1, which reaches the runs of a sweep.
  bool Skips() const;
};

// Returns a line for the user that says how much memory the job needs on this machine, or "" if its
// model is tiny. RESOURCE_EXHAUSTED if it cannot fit, unless `option` skips that check.
// `processes_here` is how many of its workers this machine has if each is a process; 0 if unknown.
absl::StatusOr<std::string> CheckMemory(const Job& job, const MemoryOption& option,
                                        int processes_here);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_MEMORY_CHECK_H_
