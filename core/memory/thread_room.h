// The error for a thread that the system refuses, and a way to get it before it is too late.
#ifndef CORE_MEMORY_THREAD_ROOM_H_
#define CORE_MEMORY_THREAD_ROOM_H_

#include <functional>
#include <system_error>

#include "absl/status/status.h"

namespace starling {

// Returns RESOURCE_EXHAUSTED with each limit that may be the cause.
absl::Status RefusedThread();

// Returns whether `error` is how std::thread reports a refusal.
inline bool IsRefusedThread(const std::system_error& error) {
  return error.code() == std::errc::resource_unavailable_try_again;
}

// Calls `body` with 0 to `count` - 1, each on a thread of its own, and waits for them. Calls it
// never, and returns RefusedThread, unless all threads can be had.
absl::Status RunOnThreads(int count, const std::function<void(int)>& body);

// For libraries that abort where they lack a thread, as ZeroMQ does.
inline absl::Status CheckRoomForThreads(int count) {
  return RunOnThreads(count, [](int) {});
}

}  // namespace starling

#endif  // CORE_MEMORY_THREAD_ROOM_H_
