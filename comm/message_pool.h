// Send buffers that the workers of one process share. A receiver reads a message where its sender
// wrote it (Send::shared), and the buffer returns to the pool when the last reader lets go of it.
#ifndef COMM_MESSAGE_POOL_H_
#define COMM_MESSAGE_POOL_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <tuple>
#include <vector>

#include "core/buffer.h"

namespace starling {

// Thread-safe. The buffers that it has handed out may outlive it.
class MessagePool {
 public:
  // Returns host memory that nobody else uses. It holds zeros, or what an earlier taker of the same
  // `kind` has left there. Callers keep layouts apart by `kind`, so that their padding stays zero.
  std::shared_ptr<const Arena> Take(uint64_t kind, int64_t count, DType type);

  // Returns the bytes of all buffers, in use or not. The pool never shrinks.
  int64_t bytes() const;

 private:
  using Unused = std::vector<std::unique_ptr<Arena>>;
  struct State {
    std::mutex mutex;
    std::map<std::tuple<uint64_t, int64_t, DType>, Unused> unused;
    int64_t bytes = 0;
  };

  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace starling

#endif  // COMM_MESSAGE_POOL_H_
