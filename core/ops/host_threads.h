// Spreads a sweep over memory across the cores that this process may use.
#ifndef CORE_OPS_HOST_THREADS_H_
#define CORE_OPS_HOST_THREADS_H_

#include <cstdint>

#include "absl/functional/function_ref.h"

namespace starling::ops {

// Limits the threads of all sweeps of this process together, as for a process that shares its
// machine. With 0, the limit is the number of cores on which the calling thread may run.
void SetMostSweepThreads(int threads);

// Calls `body` once with each index below `parts`, in any order and from several threads at once.
// `elements` is the size of all parts together, and a small sweep stays on the calling thread.
void SweepInParallel(int64_t parts, int64_t elements, absl::FunctionRef<void(int64_t)> body);

}  // namespace starling::ops

#endif  // CORE_OPS_HOST_THREADS_H_
