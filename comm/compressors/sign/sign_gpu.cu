// sign.cc on a GPU. Magnitudes are summed in F64, in a fixed order that is not the CPU's, so the
// last bits of the scale may differ.
#include <cmath>
#include <cstdint>
#include <limits>
#include <memory>

#include "comm/compressors/codes.h"
#include "comm/compressors/sign/sign_gpu.h"
#include "core/device/cuda/block.cuh"
#include "core/device/cuda/launch.cuh"

namespace starling::cuda {
namespace {

// Writes the signs, a byte per thread at a time, and each block's sum of magnitudes.
template <typename T>
__global__ void __launch_bounds__(kThreads)
    TakeSigns(const T* values, int64_t count, uint8_t* signs, double* sums) {
  double sum = 0;
  for (int64_t byte = static_cast<int64_t>(blockIdx.x) * kThreads + threadIdx.x; 8 * byte < count;
       byte += static_cast<int64_t>(gridDim.x) * kThreads) {
    int bits = 0;
    for (int k = 0; k < 8 && 8 * byte + k < count; ++k) {
      const double value = values[8 * byte + k];
      sum += fabs(value);
      bits |= (value < 0 ? 1 : 0) << k;
    }
    signs[byte] = static_cast<uint8_t>(bits);
  }
  sum = BlockReduce(sum, device::Plus());
  if (threadIdx.x == 0) sums[blockIdx.x] = sum;
}

template <typename T>
__global__ void __launch_bounds__(kThreads)
    WriteScale(const double* sums, int blocks, int64_t count, uint8_t* message) {
  double sum = 0;
  for (int block = threadIdx.x; block < blocks; block += kThreads) sum += sums[block];
  const double mean = BlockReduce(sum, device::Plus()) / static_cast<double>(count);
  const T scale = mean - mean == 0 ? static_cast<T>(mean) : std::numeric_limits<T>::infinity();
  if (threadIdx.x == 0) device::StoreUnaligned(scale, message);
}

template <typename T>
struct AddSigns {
  device::Terms messages;
  T* out;

  __device__ void operator()(int64_t i) const {
    T sum = out[i];
    for (int j = 0; j < messages.count; ++j) {
      const auto* const message = static_cast<const uint8_t*>(messages.values[j].data);
      const T scale = device::LoadUnaligned<T>(message);
      const T amount = scale >= 0 ? static_cast<T>(messages.weight[j]) * scale
                                  : std::numeric_limits<T>::quiet_NaN();
      sum = sum + ((message[sizeof(T) + i / 8] >> (i % 8) & 1) != 0 ? -amount : amount);
    }
    out[i] = sum;
  }
};

class SignKernels final : public CompressorKernels {
 public:
  int64_t ScratchBytes(int64_t count, DType) const override {
    return Blocks(count) * SizeOf(DType::kF64);
  }

  void Encode(Buffer values, const MessageStreams&, Buffer message, Buffer scratch) const override {
    WithType(values, [&](auto zero) {
      using T = decltype(zero);
      const int blocks = Blocks(values.count);
      Start(TakeSigns<T>, blocks, CurrentQueue(), Data<T>(values), values.count,
            Data<uint8_t>(message) + sizeof(T), Data<double>(scratch));
      Start(WriteScale<T>, 1, CurrentQueue(), Data<double>(scratch), blocks, values.count,
            Data<uint8_t>(message));
    });
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t, Buffer out, Buffer) const override {
    WithType(out, [&](auto zero) {
      using T = decltype(zero);
      InPortions(messages, [&](const device::Terms& some) {
        ForEach(AddSigns<T>{some, Data<T>(out)}, out.count, CurrentQueue());
      });
    });
  }

 private:
  static int Blocks(int64_t count) { return BlocksFor(PackedBytes(count, 1)); }
};

std::unique_ptr<CompressorKernels> Make() { return std::make_unique<SignKernels>(); }

[[maybe_unused]] const bool is_linked = (make_sign_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingSignKernels() { return new SignKernels; }

}  // namespace starling::cuda
