#include "core/allocation_counter.h"

#include <cstdlib>
#include <new>

namespace starling {
namespace {

thread_local int64_t allocations = 0;

}  // namespace

int64_t AllocationsOfThisThread() { return allocations; }

}  // namespace starling

#ifdef THREAD_SANITIZER

// With replaced operators, libzmq's allocations would come from the program, and so escape the
// suppression `called_from_lib` of third_party/zeromq.
extern "C" int __sanitizer_install_malloc_and_free_hooks(void (*on_malloc)(const void*, size_t),
                                                         void (*on_free)(const void*));

namespace starling {
namespace {

// Not instrumented, as a thread also allocates and frees while the sanitizer has no state for it.
__attribute__((no_sanitize("thread"))) void CountMalloc(const void*, size_t) { ++allocations; }
__attribute__((no_sanitize("thread"))) void IgnoreFree(const void*) {}

[[maybe_unused]] const int malloc_hooks =
    __sanitizer_install_malloc_and_free_hooks(CountMalloc, IgnoreFree);

}  // namespace
}  // namespace starling

#else

// The forms with arrays call these by default. So does the one with nothrow, but not under
// AddressSanitizer.
void* operator new(size_t size) {
  ++starling::allocations;
  if (void* memory = std::malloc(size)) return memory;
  throw std::bad_alloc();
}
void* operator new(size_t size, const std::nothrow_t&) noexcept {
  ++starling::allocations;
  return std::malloc(size);
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }

#endif  // THREAD_SANITIZER
