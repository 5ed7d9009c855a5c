// What a compressor offers if its messages can be cut into blocks that do not depend on each other.
// Different workers can then add up different blocks of a tensor (quantized_all_reduce.h).
#ifndef COMM_BLOCKWISE_COMPRESSOR_H_
#define COMM_BLOCKWISE_COMPRESSOR_H_

#include <cstdint>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// A tensor among a buffer's elements, as a row-major matrix (block_layout.h).
struct FlatMatrix {
  int64_t offset = 0;
  int64_t rows = 0;
  int64_t columns = 0;

  int64_t count() const { return rows * columns; }
};

// Consecutive blocks of one tensor.
struct BlockRun {
  FlatMatrix tensor;
  Range blocks;
  Range elements;  // of the buffer, as from ElementsOf
  Range bytes;     // of the message
};

// Encodes and decodes many tensors in one call. The runs' bytes follow each other, from the start
// of a message. F16 and BF16 are encoded as F32.
//
// It is also the second base class of such a compressor's CompressorKernels.
class BlockCodec {
 public:
  virtual ~BlockCodec() = default;

  virtual void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                            Buffer message) const = 0;

  // Adds sum_j weight_j C(v_j) to the runs' entries of `out`, or else replaces them. Returns false
  // for a damaged message, as far as the host can see that.
  virtual bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                            uint64_t shared, bool adds, Buffer out) const = 0;
};

// A second base class of a Compressor that needs no error feedback. A block's bytes depend only on
// its values and on the shared stream. Blocks may differ in size.
class BlockwiseCompressor : public BlockCodec {
 public:
  virtual int64_t CountBlocks(const FlatMatrix& tensor) const = 0;

  // `block` may be the number of blocks.
  virtual int64_t BytesBefore(const FlatMatrix& tensor, int64_t block, DType type) const = 0;

  // Returns the shortest range of the buffer that holds some blocks. It may hold parts of others.
  virtual Range ElementsOf(const FlatMatrix& tensor, const Range& blocks) const = 0;
};

}  // namespace starling

#endif  // COMM_BLOCKWISE_COMPRESSOR_H_
