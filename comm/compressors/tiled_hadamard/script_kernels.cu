// The codec for a script (comm/compressors/script_compressors.cu).
#include <cuda_runtime.h>

#include <cstdint>

#include "comm/compressors/tiled_hadamard/gpu_codec.cuh"

namespace starling::tiles {
namespace {

class ScriptTiles final : public BlockCodec {
 public:
  explicit ScriptTiles(int bits) : bits_(bits) {}

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    EncodeOnGpu(bits_, runs, values, shared, message, CurrentQueue());
  }

  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    DecodeOnGpu(bits_, runs, messages, shared, adds, out, CurrentQueue());
    return true;
  }

 private:
  const int bits_;
};

}  // namespace

extern "C" BlockCodec* StarlingTiledHadamardCodec(int bits) { return new ScriptTiles(bits); }

}  // namespace starling::tiles
