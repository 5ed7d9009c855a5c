// The GPU kernels of tiled_hadamard.cc.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_TILED_HADAMARD_GPU_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_TILED_HADAMARD_GPU_H_

#include <memory>

#include "comm/blockwise_compressor.h"
#include "comm/compressor_kernels.h"

namespace starling {

// Null unless tiled_hadamard_gpu.cu is linked. The kernels are a BlockCodec too.
inline std::unique_ptr<CompressorKernels> (*make_tiled_hadamard_kernels)(
    const BlockwiseCompressor* on_host, int bits) = nullptr;

}  // namespace starling

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_TILED_HADAMARD_GPU_H_
