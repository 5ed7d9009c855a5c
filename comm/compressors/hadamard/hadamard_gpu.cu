// hadamard.cc on a GPU, bitwise identical. A block of threads takes a block of entries.
#include <cmath>
#include <cstdint>
#include <limits>
#include <memory>

#include "comm/blockwise_compressor.h"
#include "comm/compressors/hadamard/hadamard_gpu.h"
#include "comm/compressors/rotated_block.h"
#include "core/device/cuda/block.cuh"
#include "core/device/cuda/fused_pass.cuh"
#include "core/device/cuda/launch.cuh"

// This comes after fused_pass.cuh, which makes it compile for the device.
#include "comm/compressors/rotated_rounding-inl.h"

namespace starling::cuda {
namespace {

using hadamard::kBlock;
using hadamard::kColumns;
using hadamard::kRows;

static_assert(kBlock == kThreads);
static_assert(hadamard::kMostMessagesPerRotation == device::Terms::kMost);

struct TensorFormat {
  int bits;
  hadamard::SignBits signs;
  int64_t first;  // of its entries in the buffer
  int64_t entries;
  int64_t block_bytes;
};

// Returns this thread's entry of the block times the Hadamard matrix. `shared` then has all.
template <typename T>
__device__ T Rotated(T own, T* shared) {
  for (unsigned stride = 1; stride <= kBlock; stride *= 2) {
    __syncthreads();
    shared[threadIdx.x] = own;
    __syncthreads();
    if (stride == kBlock) break;
    const T partner = shared[threadIdx.x ^ stride];
    own = (threadIdx.x & stride) == 0 ? own + partner : partner - own;
  }
  return own;
}

// Takes a sum from the thread of each column, and 0 from the others.
template <typename T>
__device__ T SumOfColumns(T own) {
  return BlockReduce(own, [](T a, T b) { return a + b; });
}

template <typename T>
__device__ T SumOfSquares(T own, T* shared) {
  __syncthreads();
  shared[threadIdx.x] = own * own;
  __syncthreads();
  T sum = 0;
  for (int row = 0; threadIdx.x < kColumns && row < kRows; ++row) {
    sum = sum + shared[row * kColumns + threadIdx.x];
  }
  return SumOfColumns(sum);
}

// Writes the codes of this thread's column, and returns its products for ScaleOf.
template <typename T>
__device__ T RoundColumn(int bits, const T* rotated, T factor, uint8_t* codes) {
  T products = 0;
  uint64_t word = 0;
  for (int row = 0; row < kRows; ++row) {
    const T y = rotated[row * kColumns + threadIdx.x] * factor;
    const int below = static_cast<int>(device_rules::RoundBelowLevel(y, bits, &products));
    word |= static_cast<uint64_t>(below + hadamard::CodeOffset(bits)) << row * bits;
  }
  for (int byte = 0; byte < bits; ++byte) {
    codes[byte * kColumns + threadIdx.x] = static_cast<uint8_t>(word >> 8 * byte);
  }
  return products;
}

template <typename T>
__global__ void __launch_bounds__(kThreads)
    EncodeTensorBlocks(TensorFormat format, device::Numbers values, uint8_t* message) {
  __shared__ T shared[kBlock];
  for (int64_t block = blockIdx.x; block * kBlock < format.entries; block += gridDim.x) {
    const int64_t entry = block * kBlock + threadIdx.x;
    uint8_t* const to = message + block * format.block_bytes;
    const T value =
        (entry < format.entries ? device::LoadAny<T, 1>(values, format.first + entry).v[0] : 0) *
        format.signs.SignOf<T>(threadIdx.x);
    T squares = SumOfSquares(value, shared);
    T shift = 1;
    if (!hadamard::IsInRange(squares)) {
      shift = hadamard::ShiftIntoRange(squares);
      squares = SumOfSquares(value * shift, shared);
    }
    T scale = hadamard::ScaleOutOfRange(squares);
    if (hadamard::IsInRange(squares)) {
      const T factor = hadamard::FactorToLevels(squares, format.bits);
      Rotated(value * shift, shared);
      const T products = SumOfColumns(
          threadIdx.x < kColumns ? RoundColumn(format.bits, shared, factor, to + sizeof(T)) : 0);
      scale = hadamard::ScaleOf(products, value * shift, factor, format.bits) / shift;
    } else if (static_cast<int>(threadIdx.x) < kColumns * format.bits) {
      to[sizeof(T) + threadIdx.x] = 0;
    }
    if (threadIdx.x == 0) device::StoreUnaligned(scale, to);
  }
}

// Returns this thread's level in a block, times the block's scale and `weight`.
template <typename T>
__device__ T ScaledLevel(int bits, const uint8_t* block, T weight) {
  const int bit = static_cast<int>(threadIdx.x) / kColumns * bits;
  const uint8_t* const from = block + sizeof(T) + bit / 8 * kColumns + threadIdx.x % kColumns;
  const int both = from[0] | (bit % 8 + bits > 8 ? from[kColumns] << 8 : 0);
  const int code = (both >> bit % 8) & ((1 << bits) - 1);
  const T scale = device::LoadUnaligned<T>(block);
  if (!(scale >= 0)) return std::numeric_limits<T>::quiet_NaN();
  return (static_cast<T>(code) + static_cast<T>(hadamard::LowestLevel(bits))) * (scale * weight);
}

// The blocks begin at byte `at` of each message.
template <typename T>
__global__ void __launch_bounds__(kThreads)
    DecodeTensorBlocks(TensorFormat format, const __grid_constant__ device::Terms messages,
                       int64_t at, bool adds, device::Numbers out) {
  __shared__ T shared[kBlock];
  for (int64_t block = blockIdx.x; block * kBlock < format.entries; block += gridDim.x) {
    T sum = 0;
    for (int j = 0; j < messages.count; ++j) {
      const uint8_t* const from = static_cast<const uint8_t*>(messages.values[j].data) + at;
      const T term = ScaledLevel(format.bits, from + block * format.block_bytes,
                                 static_cast<T>(messages.weight[j]));
      sum = j == 0 ? term : sum + term;
    }
    const T value = Rotated(sum, shared) * format.signs.SignOf<T>(threadIdx.x);
    const int64_t entry = block * kBlock + threadIdx.x;
    if (entry >= format.entries) continue;
    const T total = adds ? device::LoadAny<T, 1>(out, format.first + entry).v[0] + value : value;
    device::StoreAny<T, 1>({{total}}, out, format.first + entry);
  }
}

class HadamardKernels final : public CompressorKernels, public BlockCodec {
 public:
  explicit HadamardKernels(int bits) : bits_(bits) {}

  int64_t ScratchBytes(int64_t, DType) const override { return 0; }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message, Buffer) const override {
    EncodeBlocks({RunOfAll(values)}, values, streams.shared, message);
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                  Buffer) const override {
    DecodeBlocks({RunOfAll(out)}, messages, shared, /*adds=*/true, out);
  }

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    ForEachRun(runs, values, shared, [&](const TensorFormat& format, auto zero, int64_t at) {
      Start(EncodeTensorBlocks<decltype(zero)>, GridOf(format), CurrentQueue(), format,
            NumbersOf(values), Data<uint8_t>(message) + at);
    });
  }

  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    InPortions(messages, [&](const device::Terms& some) {
      ForEachRun(runs, out, shared, [&](const TensorFormat& format, auto zero, int64_t at) {
        Start(DecodeTensorBlocks<decltype(zero)>, GridOf(format), CurrentQueue(), format, some, at,
              adds, NumbersOf(out));
      });
      adds = true;
    });
    return true;
  }

 private:
  static BlockRun RunOfAll(const Buffer& values) { return {{}, {}, {0, values.count}, {}}; }

  static int GridOf(const TensorFormat& format) {
    return GridFor(hadamard::CountBlocks(format.entries));
  }

  // Calls `use` with each run's format, a zero to compute with, and the first byte of its blocks.
  template <typename Use>
  void ForEachRun(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                  const Use& use) const {
    TensorFormat format{bits_, hadamard::SignBits(shared), 0, 0,
                        hadamard::BlockBytes(bits_, values.type)};
    for (const BlockRun& run : runs) {
      format.first = run.elements.offset;
      format.entries = run.elements.count;
      WithType(values, [&](auto zero) { use(format, zero, run.bytes.offset); });
    }
  }

  const int bits_;
};

std::unique_ptr<CompressorKernels> Make(int bits) {
  return std::make_unique<HadamardKernels>(bits);
}

[[maybe_unused]] const bool is_linked = (make_hadamard_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingHadamardKernels(int bits) {
  return new HadamardKernels(bits);
}
extern "C" BlockCodec* StarlingHadamardCodec(int bits) { return new HadamardKernels(bits); }

}  // namespace starling::cuda
