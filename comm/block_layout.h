// Where the blocks of several tensors lie in one message of a BlockwiseCompressor.
#ifndef COMM_BLOCK_LAYOUT_H_
#define COMM_BLOCK_LAYOUT_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "comm/blockwise_compressor.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// Returns a row-major tensor as a matrix. Its columns are its last axis, as for stacked experts. If
// that axis is short, as for a convolution, its rows are its first axis. A vector is one row.
FlatMatrix AsMatrix(int64_t offset, absl::Span<const int64_t> shape);

// The same for a tensor that may have no shape.
FlatMatrix AsMatrix(int64_t offset, const TensorInfo& tensor);

// Returns all blocks of one tensor, as a message of its own.
BlockRun WholeTensor(const BlockwiseCompressor& compressor, const FlatMatrix& tensor, DType type);

// Calls `use` from the process's threads, with parts of each run's blocks. An entry has about
// `bits`.
void SweepRuns(absl::Span<const BlockRun> runs, int bits,
               absl::FunctionRef<void(const BlockRun& run, const Range& blocks)> use);

class BlockLayout {
 public:
  // `compressor` must outlive it.
  BlockLayout(const BlockwiseCompressor* compressor, absl::Span<const FlatMatrix> tensors,
              DType type);

  int64_t bytes() const { return bytes_; }

  // Returns the last byte up to `byte` at which a block begins, or the message ends.
  int64_t BorderUpTo(int64_t byte) const;

  // Returns the blocks between two borders, as a message of their own.
  std::vector<BlockRun> RunsIn(const Range& bytes) const;

 private:
  std::vector<BlockRun>::const_iterator TensorAt(int64_t byte) const;
  int64_t BlockAt(const BlockRun& tensor, int64_t byte) const;

  const BlockwiseCompressor* compressor_;
  DType type_;
  std::vector<BlockRun> tensors_;  // without the empty ones
  int64_t bytes_ = 0;
};

}  // namespace starling

#endif  // COMM_BLOCK_LAYOUT_H_
