// Counts calls of `new`, for tests. A program that links this gets another global operator new,
// except under ThreadSanitizer, where calls of malloc count too.
#ifndef CORE_ALLOCATION_COUNTER_H_
#define CORE_ALLOCATION_COUNTER_H_

#include <cstdint>

namespace starling {

// Returns how often this thread has called operator new so far.
int64_t AllocationsOfThisThread();

}  // namespace starling

#endif  // CORE_ALLOCATION_COUNTER_H_
