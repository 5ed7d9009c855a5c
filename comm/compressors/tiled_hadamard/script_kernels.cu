// The CUDA kernels of a script, as a library that knows nothing of torch or of the engine.
// starling/_base/gpu/_kernels.py calls it. Each function returns null, or CUDA's error.
#include <cuda_runtime.h>

#include <cstdint>
#include <vector>

#include "comm/compressors/tiled_hadamard/gpu_codec.cuh"

namespace starling {

// What both functions take. _kernels.py has the same structure.
struct TileCall {
  int32_t gpu;
  int32_t bits;
  Queue* stream;
  const BlockRun* runs;
  int64_t run_count;
  uint64_t shared;
  void* values;
  int32_t type;  // a DType

  absl::Span<const BlockRun> Runs() const { return {runs, static_cast<size_t>(run_count)}; }
  Buffer Values() const { return {values, 0, static_cast<DType>(type), Place::kDevice}; }
};

namespace {

Buffer MessageAt(void* bytes) { return {bytes, 0, DType::kByte, Place::kDevice}; }

// This library has a CUDA runtime of its own, whose errors torch does not see.
template <typename Launch>
const char* OnGpu(int gpu, const Launch& launch) {
  if (cudaSetDevice(gpu) == cudaSuccess) launch();
  const cudaError_t error = cudaGetLastError();
  return error == cudaSuccess ? nullptr : cudaGetErrorString(error);
}

}  // namespace

extern "C" const char* StarlingEncodeTiles(const TileCall* call, void* message) {
  return OnGpu(call->gpu, [&] {
    tiles::EncodeOnGpu(call->bits, call->Runs(), call->Values(), call->shared, MessageAt(message),
                       call->stream);
  });
}

extern "C" const char* StarlingDecodeTiles(const TileCall* call, void* const* messages,
                                           const double* weights, int count, bool adds) {
  std::vector<Source> sources(count);
  for (int j = 0; j < count; ++j) sources[j] = {weights[j], MessageAt(messages[j])};
  return OnGpu(call->gpu, [&] {
    tiles::DecodeOnGpu(call->bits, call->Runs(), sources, call->shared, adds, call->Values(),
                       call->stream);
  });
}

}  // namespace starling
