// The blockwise compressors for a script (core/device/cuda/script_library.cuh).
#include <cuda_runtime.h>

#include <cstdint>
#include <vector>

#include "comm/compressors/hadamard/hadamard_gpu.h"
#include "comm/compressors/tiled_hadamard/gpu_codec.cuh"
#include "core/device/cuda/script_library.cuh"

namespace starling {

// What both functions take. _kernels.py has the same structure.
struct BlockCall {
  const BlockRun* runs;
  int64_t run_count;
  uint64_t shared;
  void* values;
  int32_t type;  // a DType
  int32_t bits;
  bool is_tiled;  // or else it is hadamard

  absl::Span<const BlockRun> Runs() const { return {runs, static_cast<size_t>(run_count)}; }
  Buffer Values() const { return {values, 0, static_cast<DType>(type), Place::kDevice}; }
};

extern "C" const char* StarlingEncodeBlocks(const cuda::ScriptStream* where, const BlockCall* call,
                                            void* bytes) {
  const Buffer message = cuda::BytesAt(bytes, 0);
  return cuda::OnGpu(*where, [&] {
    if (call->is_tiled) {
      tiles::EncodeOnGpu(call->bits, call->Runs(), call->Values(), call->shared, message,
                         where->stream);
    } else {
      dynamic_cast<const BlockCodec&>(*make_hadamard_kernels(call->bits))
          .EncodeBlocks(call->Runs(), call->Values(), call->shared, message);
    }
  });
}

extern "C" const char* StarlingDecodeBlocks(const cuda::ScriptStream* where, const BlockCall* call,
                                            void* const* messages, const double* weights, int count,
                                            bool adds) {
  const std::vector<Source> sources = cuda::MessagesAt(messages, weights, count, 0);
  return cuda::OnGpu(*where, [&] {
    if (call->is_tiled) {
      tiles::DecodeOnGpu(call->bits, call->Runs(), sources, call->shared, adds, call->Values(),
                         where->stream);
    } else {
      dynamic_cast<const BlockCodec&>(*make_hadamard_kernels(call->bits))
          .DecodeBlocks(call->Runs(), sources, call->shared, adds, call->Values());
    }
  });
}

}  // namespace starling
