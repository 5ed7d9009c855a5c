// one_bit.cc on a GPU. A block of threads takes a chunk. It adds in F64, in a fixed order that is
// not the CPU's, so the last bits of the means may differ.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <memory>

#include "comm/compressors/codes.h"
#include "comm/compressors/sign/one_bit_means.h"
#include "comm/compressors/sign/sign_gpu.h"
#include "core/device/cuda/block.cuh"
#include "core/device/cuda/launch.cuh"

namespace starling::cuda {
namespace {

// The chunks of one tensor. Only the last may be shorter than the others.
struct OneBitChunks {
  int64_t entries;
  int64_t length;
  int64_t bytes;  // of a whole chunk's message
};

struct PlusSums {
  __device__ CentredSums operator()(const CentredSums& a, const CentredSums& b) const {
    return {a.magnitudes + b.magnitudes, a.squares + b.squares, a.below + b.below};
  }
};

// Writes this thread's bytes of `signs`, and returns its part of the sums.
template <typename T>
__device__ CentredSums TakeCentredSigns(const T* values, int64_t count, T mean, uint8_t* signs) {
  CentredSums sums = {};
  for (int64_t byte = threadIdx.x; 8 * byte < count; byte += kThreads) {
    unsigned bits = 0;
    for (int k = 0; k < 8 && 8 * byte + k < count; ++k) {
      const double centred = values[8 * byte + k] - mean;
      sums.magnitudes += fabs(centred);
      sums.squares += centred * centred;
      bits |= (centred < 0 ? 1U : 0U) << k;
    }
    sums.below += __popc(bits);
    signs[byte] = static_cast<uint8_t>(bits);
  }
  return sums;
}

template <typename T>
__global__ void __launch_bounds__(kThreads)
    SplitAtMeans(OneBitChunks chunks, bool stretches, const T* all, uint8_t* message) {
  for (int64_t chunk = blockIdx.x; chunk * chunks.length < chunks.entries; chunk += gridDim.x) {
    const T* const values = all + chunk * chunks.length;
    const int64_t count = std::min(chunks.length, chunks.entries - chunk * chunks.length);
    uint8_t* const to = message + chunk * chunks.bytes;
    double sum = 0;
    for (int64_t i = threadIdx.x; i < count; i += kThreads) sum += values[i];
    const double mean = BlockReduce(sum, device::Plus()) / static_cast<double>(count);
    CentredSums sums = BlockReduce(
        TakeCentredSigns(values, count, static_cast<T>(mean), to + sizeof(OneBitMeans<T>)),
        PlusSums());
    if (!stretches) sums.squares = 0;
    if (threadIdx.x == 0) device::StoreUnaligned(OneBitMeans<T>::Of(mean, sums, count), to);
  }
}

template <typename T>
struct AddMeans {
  OneBitChunks chunks;
  device::Terms messages;
  T* out;

  __device__ void operator()(int64_t i) const {
    const int64_t chunk = i / chunks.length;
    const int64_t entry = i - chunk * chunks.length;
    T sum = out[i];
    for (int j = 0; j < messages.count; ++j) {
      const uint8_t* const from =
          static_cast<const uint8_t*>(messages.values[j].data) + chunk * chunks.bytes;
      const auto means = device::LoadUnaligned<OneBitMeans<T>>(from);
      const bool is_below = (from[sizeof(means) + entry / 8] >> (entry % 8) & 1) != 0;
      const T amount = static_cast<T>(messages.weight[j]) * (is_below ? means.lower : means.upper);
      sum = sum + (means.are_ordered() ? amount : std::numeric_limits<T>::quiet_NaN());
    }
    out[i] = sum;
  }
};

class OneBitKernels final : public CompressorKernels {
 public:
  OneBitKernels(int64_t chunk, bool stretches) : chunk_(chunk), stretches_(stretches) {}

  int64_t ScratchBytes(int64_t, DType) const override { return 0; }

  void Encode(Buffer values, const MessageStreams&, Buffer message, Buffer) const override {
    WithType(values, [&](auto zero) {
      using T = decltype(zero);
      Start(SplitAtMeans<T>, GridFor((values.count + chunk_ - 1) / chunk_), CurrentQueue(),
            ChunksOf(values), stretches_, Data<T>(values), Data<uint8_t>(message));
    });
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t, Buffer out, Buffer) const override {
    WithType(out, [&](auto zero) {
      using T = decltype(zero);
      InPortions(messages, [&](const device::Terms& some) {
        ForEach(AddMeans<T>{ChunksOf(out), some, Data<T>(out)}, out.count, CurrentQueue());
      });
    });
  }

 private:
  OneBitChunks ChunksOf(const Buffer& values) const {
    return {values.count, chunk_, 2 * SizeOf(values.type) + PackedBytes(chunk_, 1)};
  }

  const int64_t chunk_;
  const bool stretches_;
};

std::unique_ptr<CompressorKernels> Make(int64_t chunk, bool stretches) {
  return std::make_unique<OneBitKernels>(chunk, stretches);
}

[[maybe_unused]] const bool is_linked = (make_one_bit_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingOneBitKernels(int chunk, bool stretches) {
  return new OneBitKernels(chunk, stretches);
}

}  // namespace starling::cuda
