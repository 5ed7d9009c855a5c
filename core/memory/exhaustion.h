// Turns running out of host memory into one sentence, in place of an abort, a kill by the kernel
// or an allocator's own words.
#ifndef CORE_MEMORY_EXHAUSTION_H_
#define CORE_MEMORY_EXHAUSTION_H_

#include <functional>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/synchronization/notification.h"

namespace starling {

// Rewords an error that a failed allocation in C++, LibTorch or Python has caused, as
// RESOURCE_EXHAUSTED. Returns other statuses as they are.
absl::Status ExplainOutOfMemory(const absl::Status& status);

// From now on an uncaught std::bad_alloc prints a sentence and ends the process with exit code 1.
// So does a thread that the system refuses.
void ExitCleanlyWhenOutOfMemory();

// While it exists, `record` is called before the process ends for lack of memory. It may be called
// on any thread. There is at most one at a time.
class OnOutOfMemory {
 public:
  explicit OnOutOfMemory(std::function<void(const absl::Status& reason)> record);
  ~OnOutOfMemory();
  OnOutOfMemory(const OnOutOfMemory&) = delete;
  OnOutOfMemory& operator=(const OnOutOfMemory&) = delete;
};

// Linux seldom fails an allocation; it kills the largest process later, which then records nothing.
// While a watch exists, the process ends itself just before: when it holds most of the memory of
// its machine or cgroup, and almost none is left.
class MemoryWatch {
 public:
  explicit MemoryWatch(std::string root = "");  // `root` as for MemoryLimits
  ~MemoryWatch();

 private:
  absl::Notification ending_;
  std::thread thread_;
};

}  // namespace starling

#endif  // CORE_MEMORY_EXHAUSTION_H_
