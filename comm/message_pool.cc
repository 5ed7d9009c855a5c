#include "comm/message_pool.h"

#include <utility>

namespace starling {

std::shared_ptr<const Arena> MessagePool::Take(uint64_t kind, int64_t count, DType type) {
  std::unique_lock<std::mutex> lock(state_->mutex);
  Unused* const unused = &state_->unused[{kind, count, type}];
  std::unique_ptr<Arena> arena;
  if (unused->empty()) {
    state_->bytes += count * SizeOf(type);
  } else {
    arena = std::move(unused->back());  // the one most likely to be in a cache
    unused->pop_back();
  }
  lock.unlock();
  if (arena == nullptr) arena = std::make_unique<Arena>(count, type);
  return {arena.release(), [state = state_, unused](Arena* returned) {
            const std::lock_guard<std::mutex> guard(state->mutex);
            unused->emplace_back(returned);
          }};
}

int64_t MessagePool::bytes() const {
  const std::lock_guard<std::mutex> lock(state_->mutex);
  return state_->bytes;
}

}  // namespace starling
