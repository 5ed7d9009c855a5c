// The kernels that compress one vector, for a script (core/device/cuda/script_library.cuh).
#include <cuda_runtime.h>

#include <cstdint>
#include <memory>
#include <string_view>

#include "comm/compressors/hadamard/hadamard_gpu.h"
#include "comm/compressors/quantize/quantize_gpu.h"
#include "comm/compressors/random_k/random_k_gpu.h"
#include "comm/compressors/sign/sign_gpu.h"
#include "comm/compressors/top_k/top_k_gpu.h"
#include "core/device/cuda/script_library.cuh"

namespace starling {

// What all functions take. _vector_kernels.py has the same structure.
struct VectorCall {
  const char* name;  // of the compressor, which reads only its own options
  int64_t chunk;
  double fraction;
  int32_t bits;
  bool at_random;
  bool fixed_count;
  bool over_senders;
  bool stretches;

  void* values;
  int64_t count;
  int32_t type;  // a DType
  uint64_t shared;
  int64_t message_bytes;
  void* scratch;
  int64_t scratch_bytes;

  Buffer Values() const { return {values, count, static_cast<DType>(type), Place::kDevice}; }
  Buffer Scratch() const { return cuda::BytesAt(scratch, scratch_bytes); }

  std::unique_ptr<CompressorKernels> Kernels() const {
    const std::string_view compressor = name;
    if (compressor == "hadamard") return make_hadamard_kernels(bits);
    if (compressor == "one_bit") return make_one_bit_kernels(chunk, stretches);
    if (compressor == "quantize") return make_quantize_kernels({bits, chunk}, at_random);
    if (compressor == "random_k") return make_random_k_kernels(fraction);
    if (compressor == "sign") return make_sign_kernels();
    return make_top_k_kernels({{chunk, fraction, fixed_count}, over_senders, nullptr});
  }
};

extern "C" int64_t StarlingScratchBytes(const VectorCall* call) {
  return call->Kernels()->ScratchBytes(call->count, call->Values().type);
}

extern "C" const char* StarlingEncodeVector(const cuda::ScriptStream* where, const VectorCall* call,
                                            uint64_t own, void* message) {
  return cuda::OnGpu(*where, [&] {
    call->Kernels()->Encode(call->Values(), {call->shared, own},
                            cuda::BytesAt(message, call->message_bytes), call->Scratch());
  });
}

extern "C" const char* StarlingAddDecoded(const cuda::ScriptStream* where, const VectorCall* call,
                                          void* const* messages, const double* weights, int count) {
  return cuda::OnGpu(*where, [&] {
    call->Kernels()->AddDecoded(cuda::MessagesAt(messages, weights, count, call->message_bytes),
                                call->shared, call->Values(), call->Scratch());
  });
}

}  // namespace starling
