// The GPU kernels of hadamard.cc.
#ifndef COMM_COMPRESSORS_HADAMARD_HADAMARD_GPU_H_
#define COMM_COMPRESSORS_HADAMARD_HADAMARD_GPU_H_

#include <memory>

#include "comm/compressor_kernels.h"

namespace starling {

// Null unless hadamard_gpu.cu is linked. The kernels are a BlockCodec too.
inline std::unique_ptr<CompressorKernels> (*make_hadamard_kernels)(int bits) = nullptr;

}  // namespace starling

#endif  // COMM_COMPRESSORS_HADAMARD_HADAMARD_GPU_H_
