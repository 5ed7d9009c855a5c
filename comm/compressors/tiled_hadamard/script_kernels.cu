// The codec for a script (core/device/cuda/script_library.cuh).
#include <cuda_runtime.h>

#include <cstdint>
#include <vector>

#include "comm/compressors/tiled_hadamard/gpu_codec.cuh"
#include "core/device/cuda/script_library.cuh"

namespace starling {

// What both functions take. _kernels.py has the same structure.
struct TileCall {
  const BlockRun* runs;
  int64_t run_count;
  uint64_t shared;
  void* values;
  int32_t type;  // a DType
  int32_t bits;

  absl::Span<const BlockRun> Runs() const { return {runs, static_cast<size_t>(run_count)}; }
  Buffer Values() const { return {values, 0, static_cast<DType>(type), Place::kDevice}; }
};

namespace {

Buffer MessageAt(void* bytes) { return {bytes, 0, DType::kByte, Place::kDevice}; }

}  // namespace

extern "C" const char* StarlingEncodeTiles(const cuda::ScriptStream* where, const TileCall* call,
                                           void* message) {
  return cuda::OnGpu(*where, [&] {
    tiles::EncodeOnGpu(call->bits, call->Runs(), call->Values(), call->shared, MessageAt(message),
                       where->stream);
  });
}

extern "C" const char* StarlingDecodeTiles(const cuda::ScriptStream* where, const TileCall* call,
                                           void* const* messages, const double* weights, int count,
                                           bool adds) {
  std::vector<Source> sources(count);
  for (int j = 0; j < count; ++j) sources[j] = {weights[j], MessageAt(messages[j])};
  return cuda::OnGpu(*where, [&] {
    tiles::DecodeOnGpu(call->bits, call->Runs(), sources, call->shared, adds, call->Values(),
                       where->stream);
  });
}

}  // namespace starling
