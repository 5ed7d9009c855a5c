// Launches a compressor's kernels for a script (core/device/cuda/script_library.cuh). A C function
// beside them makes their object, which the script keeps until it ends.
#include <cuda_runtime.h>

#include <cstdint>
#include <vector>

#include "comm/blockwise_compressor.h"
#include "comm/compressor_kernels.h"
#include "core/device/cuda/script_library.cuh"

namespace starling {

// _vector_kernels.py has the same structure.
struct VectorCall {
  const CompressorKernels* kernels;
  void* values;
  int64_t count;
  int32_t type;  // a DType
  uint64_t shared;
  int64_t message_bytes;
  void* scratch;
  int64_t scratch_bytes;

  Buffer Values() const { return {values, count, static_cast<DType>(type), Place::kDevice}; }
};

// _kernels.py has the same structure.
struct BlockCall {
  const BlockCodec* codec;
  const BlockRun* runs;
  int64_t run_count;
  uint64_t shared;
  void* values;
  int32_t type;  // a DType

  absl::Span<const BlockRun> Runs() const { return {runs, static_cast<size_t>(run_count)}; }
  Buffer Values() const { return {values, 0, static_cast<DType>(type), Place::kDevice}; }
};

namespace {

Buffer BytesAt(void* bytes, int64_t count) { return {bytes, count, DType::kByte, Place::kDevice}; }

std::vector<Source> MessagesAt(void* const* messages, const double* weights, int count,
                               int64_t bytes) {
  std::vector<Source> sources(count);
  for (int j = 0; j < count; ++j) sources[j] = {weights[j], BytesAt(messages[j], bytes)};
  return sources;
}

}  // namespace

extern "C" int64_t StarlingScratchBytes(const VectorCall* call) {
  return call->kernels->ScratchBytes(call->count, call->Values().type);
}

extern "C" const char* StarlingEncodeVector(const cuda::ScriptStream* where, const VectorCall* call,
                                            uint64_t own, void* message) {
  return cuda::OnGpu(*where, [&] {
    call->kernels->Encode(call->Values(), {call->shared, own},
                          BytesAt(message, call->message_bytes),
                          BytesAt(call->scratch, call->scratch_bytes));
  });
}

extern "C" const char* StarlingAddDecoded(const cuda::ScriptStream* where, const VectorCall* call,
                                          void* const* messages, const double* weights, int count) {
  return cuda::OnGpu(*where, [&] {
    call->kernels->AddDecoded(MessagesAt(messages, weights, count, call->message_bytes),
                              call->shared, call->Values(),
                              BytesAt(call->scratch, call->scratch_bytes));
  });
}

extern "C" const char* StarlingEncodeBlocks(const cuda::ScriptStream* where, const BlockCall* call,
                                            void* message) {
  return cuda::OnGpu(*where, [&] {
    call->codec->EncodeBlocks(call->Runs(), call->Values(), call->shared, BytesAt(message, 0));
  });
}

extern "C" const char* StarlingDecodeBlocks(const cuda::ScriptStream* where, const BlockCall* call,
                                            void* const* messages, const double* weights, int count,
                                            bool adds) {
  return cuda::OnGpu(*where, [&] {
    call->codec->DecodeBlocks(call->Runs(), MessagesAt(messages, weights, count, 0), call->shared,
                              adds, call->Values());
  });
}

}  // namespace starling
