// What a compressor offers if its messages can be cut into blocks that do not depend on each other.
// Different workers can then add up different blocks of a tensor (two_stage_all_reduce.h).
#ifndef COMM_BLOCKWISE_COMPRESSOR_H_
#define COMM_BLOCKWISE_COMPRESSOR_H_

#include <cstdint>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// Encodes and decodes many tensors in one call. `tensors` are ranges of the values. Each begins a
// new block, and their blocks follow each other in a message. F16 and BF16 are encoded as F32.
//
// It is also the second base class of such a compressor's CompressorKernels.
class BlockCodec {
 public:
  virtual ~BlockCodec() = default;

  virtual void EncodeBlocks(absl::Span<const Range> tensors, Buffer values, uint64_t shared,
                            Buffer message) const = 0;

  // Replaces the tensors of `out` by sum_j weight_j C(v_j). Returns false for a damaged message, as
  // far as the host can see that.
  virtual bool DecodeBlocks(absl::Span<const Range> tensors, absl::Span<const Source> messages,
                            uint64_t shared, Buffer out) const = 0;
};

// A second base class of a Compressor that needs no error feedback. A block's bytes depend only on
// its values and on the shared stream, and a tensor's last block is filled up with zeros.
class BlockwiseCompressor : public BlockCodec {
 public:
  virtual int64_t block() const = 0;
  virtual int64_t BlockBytes(DType type) const = 0;
};

}  // namespace starling

#endif  // COMM_BLOCKWISE_COMPRESSOR_H_
