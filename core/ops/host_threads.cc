#include "core/ops/host_threads.h"

#include <sched.h>

#include <algorithm>
#include <atomic>
#include <system_error>
#include <thread>
#include <vector>

namespace starling::ops {
namespace {

// A thread takes a tenth of the time to start that it needs for these. So there is no pool, which
// would not survive a fork.
constexpr int64_t kLeastElementsPerThread = 1 << 18;

// These saturate the memory bandwidth of a socket.
constexpr int64_t kMostThreadsPerSweep = 16;

std::atomic<int> most_sweep_threads{0};
std::atomic<int64_t> sweeping_threads{0};  // of all workers of this process

int64_t SweepThreadLimit() {
  if (const int most = most_sweep_threads; most > 0) return most;
  cpu_set_t cores;
  return sched_getaffinity(0, sizeof(cores), &cores) == 0 ? CPU_COUNT(&cores) : 1;
}

// Returns how many threads the caller may use, itself included. It must give them back.
int64_t ClaimSweepThreads(int64_t wanted) {
  const int64_t limit = SweepThreadLimit();
  int64_t busy = sweeping_threads;
  int64_t claimed = 1;
  do {
    claimed = std::clamp<int64_t>(limit - busy, 1, wanted);
  } while (!sweeping_threads.compare_exchange_weak(busy, busy + claimed));
  return claimed;
}

}  // namespace

void SetMostSweepThreads(int threads) { most_sweep_threads = threads; }

void SweepInParallel(int64_t parts, int64_t elements, absl::FunctionRef<void(int64_t)> body) {
  std::atomic<int64_t> next_part{0};
  const auto take_parts = [&] {
    for (int64_t part = next_part++; part < parts; part = next_part++) body(part);
  };
  const int64_t wanted =
      std::min({parts, elements / kLeastElementsPerThread, kMostThreadsPerSweep});
  if (wanted <= 1) return take_parts();

  const int64_t threads = ClaimSweepThreads(wanted);
  std::vector<std::thread> helpers;
  for (int64_t i = 1; i < threads; ++i) {
    try {
      helpers.emplace_back(take_parts);
    } catch (const std::system_error&) {
      break;  // The threads that have started do all the work.
    }
  }
  take_parts();
  for (std::thread& helper : helpers) helper.join();
  sweeping_threads -= threads;
}

}  // namespace starling::ops
