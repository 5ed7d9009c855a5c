// What a compressor offers if it treats each chunk of a tensor by itself. A caller can then encode
// and decode a chunk while its own arithmetic has it in the cache, and on several threads.
#ifndef COMM_CHUNKWISE_COMPRESSOR_H_
#define COMM_CHUNKWISE_COMPRESSOR_H_

#include <cstdint>

#include "absl/types/span.h"
#include "core/buffer.h"

namespace starling {

// Where the caller continues: the addresses of further chunks of the same type. They are fetched
// into the cache during a call, so that memory works while the processor computes.
using UpcomingChunks = absl::Span<const void* const>;

// A second base class of a Compressor that is neither random nor summable, and that encodes values
// which are not finite too. A tensor's message consists of those of its chunks, of which only the
// last may be short. All buffers are on the host.
class ChunkwiseCompressor {
 public:
  virtual ~ChunkwiseCompressor() = default;

  virtual int64_t chunk() const = 0;
  virtual int64_t ChunkBytes(int64_t count, DType type) const = 0;

  // Whether a message is stretched to carry all of its chunk's direction, so that error feedback
  // need not make up for lost progress.
  virtual bool stretches() const { return false; }

  // Writes the message of `values`, and subtracts from them what it decodes to. `scratch` is as
  // long as they are.
  virtual void EncodeAndSubtract(Buffer values, Buffer scratch, uint8_t* message,
                                 UpcomingChunks upcoming) const = 0;

  // out <- out + weight * the decoded message. Returns false if that is damaged.
  virtual bool AddDecodedChunk(const uint8_t* message, double weight, Buffer out,
                               UpcomingChunks upcoming) const = 0;
};

}  // namespace starling

#endif  // COMM_CHUNKWISE_COMPRESSOR_H_
