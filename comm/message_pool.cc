#include "comm/message_pool.h"

#include <utility>

namespace starling {

std::shared_ptr<const Arena> MessagePool::Take(uint64_t kind, int64_t count, DType type) {
  std::unique_lock<std::mutex> lock(mutex_);
  Unused* const unused = &unused_[{kind, count, type}];
  std::unique_ptr<Arena> arena;
  if (unused->empty()) {
    bytes_ += count * SizeOf(type);
  } else {
    arena = std::move(unused->back());  // the one most likely to be in a cache
    unused->pop_back();
  }
  lock.unlock();
  if (arena == nullptr) arena = std::make_unique<Arena>(count, type);
  return {arena.release(), [this, unused](Arena* returned) {
            const std::lock_guard<std::mutex> guard(mutex_);
            unused->emplace_back(returned);
          }};
}

int64_t MessagePool::bytes() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return bytes_;
}

}  // namespace starling
