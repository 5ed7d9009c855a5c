// A mixer's send and receive buffers where workers share one process. Neighbours read a bucket
// where this worker wrote it, so a buffer that has been lent to them is never written again: the
// next exchange takes another one from the pool (comm/message_pool.h). Nobody waits for a reader.
#ifndef OPTIM_SHARED_BUFFERS_H_
#define OPTIM_SHARED_BUFFERS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// For one exchange per bucket at a time.
class SharedBuffers {
 public:
  // `pool` and `layout` are not owned.
  SharedBuffers(MessagePool* pool, const Layout* layout, DType type, int vectors);

  // Returns the buffer that the bucket's next exchange sends.
  Buffer Next(int bucket, int vector);

  // Begins that exchange, and lets go of the buffers of the last one.
  void Begin(int bucket);

  // Returns the owner of sent(), for a message to a neighbour.
  std::shared_ptr<const Arena> Lend(int bucket, int vector);

  // Keeps what has arrived, which is ordered by vector and then by neighbour. Unless `reads_sent`,
  // it lets go of the buffers that were lent.
  void Keep(int bucket, absl::Span<const Arrival> arrivals, bool reads_sent);

  Buffer sent(int bucket, int vector) const { return buckets_[bucket].own[vector].sent->buffer(); }
  Buffer arrived(int bucket, int vector, int neighbour) const;

 private:
  struct Own {
    std::shared_ptr<const Arena> next, sent;
    bool lent = false;  // whether others may read `sent`
  };
  struct Bucket {
    std::vector<Own> own;  // by vector
    std::vector<std::shared_ptr<const Arena>> arrived;
  };

  MessagePool* const pool_;
  const Layout* const layout_;
  const uint64_t digest_;  // of the layout
  const DType type_;
  std::vector<Bucket> buckets_;
};

}  // namespace starling

#endif  // OPTIM_SHARED_BUFFERS_H_
