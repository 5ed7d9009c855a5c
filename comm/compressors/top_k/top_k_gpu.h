// The GPU kernels of top_k.cc.
#ifndef COMM_COMPRESSORS_TOP_K_TOP_K_GPU_H_
#define COMM_COMPRESSORS_TOP_K_TOP_K_GPU_H_

#include <algorithm>
#include <cstdint>
#include <memory>

#include "comm/compressor_kernels.h"
#include "comm/compressors/messages.h"

namespace starling {

struct TopKShare {
  int64_t chunk = 0;
  double fraction = 0;
  bool fixed_count = false;

  // Returns how many entries are sent of a chunk that has `length`.
  int64_t KeptOf(int64_t length) const {
    return std::min(length, ShareOf(fraction, fixed_count ? chunk : length));
  }
};

struct TopKKernelOptions {
  TopKShare share;
  bool over_senders = false;
  std::unique_ptr<CompressorKernels> values;  // null: values are sent as they are
};

// Null unless top_k_gpu.cu is linked.
inline std::unique_ptr<CompressorKernels> (*make_top_k_kernels)(TopKKernelOptions) = nullptr;

}  // namespace starling

#endif  // COMM_COMPRESSORS_TOP_K_TOP_K_GPU_H_
