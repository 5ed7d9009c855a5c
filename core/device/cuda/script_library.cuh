// What the functions of a script's kernel library share. That library knows nothing of torch or of
// the engine, and starling/_base/gpu/_kernel_library.py calls it.
#ifndef CORE_DEVICE_CUDA_SCRIPT_LIBRARY_CUH_
#define CORE_DEVICE_CUDA_SCRIPT_LIBRARY_CUH_

#include <cuda_runtime.h>

#include <cstdint>

#include "core/buffer.h"
#include "core/device/device.h"

namespace starling::cuda {

// The first argument of each function.
struct ScriptStream {
  Queue* stream;
  int32_t gpu;
};

// Returns null, or CUDA's error. The library has a runtime of its own, whose errors torch misses.
template <typename Launch>
const char* OnGpu(const ScriptStream& where, const Launch& launch) {
  const QueueScope scope(where.stream);
  if (cudaSetDevice(where.gpu) == cudaSuccess) launch();
  const cudaError_t error = cudaGetLastError();
  return error == cudaSuccess ? nullptr : cudaGetErrorString(error);
}

}  // namespace starling::cuda

#endif  // CORE_DEVICE_CUDA_SCRIPT_LIBRARY_CUH_
