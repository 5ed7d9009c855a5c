// Gives the engine the kernels of gpu_codec.cuh.
#include <cstdint>
#include <memory>

#include "comm/block_kernels.h"
#include "comm/compressors/tiled_hadamard/gpu_codec.cuh"
#include "comm/compressors/tiled_hadamard/tiled_hadamard_gpu.h"

namespace starling::cuda {
namespace {

class TiledHadamardKernels final : public BlockKernels {
 public:
  TiledHadamardKernels(const BlockwiseCompressor* on_host, int bits)
      : BlockKernels(on_host), bits_(bits) {}

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    tiles::EncodeOnGpu(bits_, runs, values, shared, message, CurrentQueue());
  }

  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    tiles::DecodeOnGpu(bits_, runs, messages, shared, adds, out, CurrentQueue());
    return true;
  }

 private:
  const int bits_;
};

std::unique_ptr<CompressorKernels> Make(const BlockwiseCompressor* on_host, int bits) {
  return std::make_unique<TiledHadamardKernels>(on_host, bits);
}

[[maybe_unused]] const bool is_linked = (make_tiled_hadamard_kernels = Make, true);

}  // namespace
}  // namespace starling::cuda
