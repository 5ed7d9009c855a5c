// The GPU kernels of sign.cc and one_bit.cc.
#ifndef COMM_COMPRESSORS_SIGN_SIGN_GPU_H_
#define COMM_COMPRESSORS_SIGN_SIGN_GPU_H_

#include <cstdint>
#include <memory>

#include "comm/compressor_kernels.h"

namespace starling {

// Null unless sign_gpu.cu is linked.
inline std::unique_ptr<CompressorKernels> (*make_sign_kernels)() = nullptr;

// Null unless one_bit_gpu.cu is linked.
inline std::unique_ptr<CompressorKernels> (*make_one_bit_kernels)(int64_t chunk,
                                                                  bool stretches) = nullptr;

}  // namespace starling

#endif  // COMM_COMPRESSORS_SIGN_SIGN_GPU_H_
