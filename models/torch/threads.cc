#include "models/torch/threads.h"

#include <dlfcn.h>

#include <atomic>
#include <mutex>

#include "ATen/Parallel.h"

namespace starling {
namespace {

thread_local int chosen_threads = 0;

// Debian's LibTorch leaves matrix products to OpenBLAS, which has one setting for the process.
void SetThreadsOfOpenBlas(int threads) {
  static const auto set =
      reinterpret_cast<void (*)(int)>(dlsym(RTLD_DEFAULT, "openblas_set_num_threads"));
  static std::atomic<int> current{1};
  if (set == nullptr || current == threads) return;
  static std::mutex mutex;
  const std::lock_guard<std::mutex> lock(mutex);
  set(threads);
  current = threads;
}

}  // namespace

void ComputeOnThreads(int threads) {
  SetThreadsOfOpenBlas(threads);
  // Python sets the number too, when a thread first enters it.
  if (chosen_threads == threads && at::get_num_threads() == threads) return;
  at::get_num_threads();  // A thread's first call would put the process's number back later.
  at::set_num_threads(threads);
  chosen_threads = threads;
}

void ComputeOnThisThreadOnly() {
  if (chosen_threads == 0) ComputeOnThreads(1);
}

}  // namespace starling
