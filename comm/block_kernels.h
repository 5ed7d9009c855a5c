// The kernels of a BlockwiseCompressor, which take a single tensor as a run of all its blocks.
#ifndef COMM_BLOCK_KERNELS_H_
#define COMM_BLOCK_KERNELS_H_

#include <cstdint>

#include "absl/types/span.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor_kernels.h"

namespace starling {

class BlockKernels : public CompressorKernels, public BlockCodec {
 public:
  explicit BlockKernels(const BlockwiseCompressor* on_host) : on_host_(on_host) {}

  int64_t ScratchBytes(int64_t, DType) const final { return 0; }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message,
              Buffer scratch) const final {
    EncodeTensor(VectorOf(values), values, streams, message, scratch);
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                  Buffer scratch) const final {
    AddDecodedTensor(VectorOf(out), messages, shared, out, scratch);
  }

  void EncodeTensor(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                    Buffer message, Buffer) const final {
    EncodeBlocks({RunOf(tensor, values.type)}, values, streams.shared, message);
  }

  void AddDecodedTensor(const TensorInfo& tensor, absl::Span<const Source> messages,
                        uint64_t shared, Buffer out, Buffer) const final {
    DecodeBlocks({RunOf(tensor, out.type)}, messages, shared, /*adds=*/true, out);
  }

 private:
  static TensorInfo VectorOf(const Buffer& values) {
    TensorInfo tensor;
    tensor.count = values.count;
    return tensor;
  }

  BlockRun RunOf(const TensorInfo& tensor, DType type) const {
    return WholeTensor(*on_host_, AsMatrix(0, tensor), type);
  }

  const BlockwiseCompressor* const on_host_;
};

}  // namespace starling

#endif  // COMM_BLOCK_KERNELS_H_
