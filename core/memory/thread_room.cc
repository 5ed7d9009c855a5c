#include "core/memory/thread_room.h"

#include <sys/resource.h>

#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/memory/limits.h"

namespace starling {

// The system gives one error code for all limits, so this names each that is set.
absl::Status RefusedThread() {
  std::string text = "the system refuses another thread; ";
  if (const std::optional<int64_t> space = AddressSpaceLimit()) {
    absl::StrAppend(&text, "ulimit -v allows ", MemoryText(static_cast<double>(*space)),
                    ", of which each thread takes a stack (ulimit -s); ");
  }
  if (rlimit tasks = {}; getrlimit(RLIMIT_NPROC, &tasks) == 0 && tasks.rlim_cur != RLIM_INFINITY) {
    absl::StrAppend(&text, "ulimit -u allows this user ", tasks.rlim_cur, " threads; ");
  }
  return absl::ResourceExhaustedError(
      text + "a cgroup may set pids.max. Raise the limit, or use fewer workers per machine");
}

absl::Status RunOnThreads(int count, const std::function<void(int)>& body) {
  std::promise<bool> verdict;
  const std::shared_future<bool> are_all_there = verdict.get_future();
  std::vector<std::thread> threads;
  threads.reserve(count);
  absl::Status status;
  try {
    for (int i = 0; i < count; ++i) {
      threads.emplace_back([&body, are_all_there, i] {
        if (are_all_there.get()) body(i);
      });
    }
  } catch (const std::system_error&) {
    status = RefusedThread();
  }
  verdict.set_value(status.ok());
  for (std::thread& thread : threads) thread.join();
  return status;
}

}  // namespace starling
