// quantize.cc on a GPU, bitwise identical.
#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <memory>

#include "comm/compressors/codes.h"
#include "comm/compressors/quantize/quantize_gpu.h"
#include "core/device/cuda/block.cuh"
#include "core/device/cuda/launch.cuh"

namespace starling::cuda {
namespace {

// The chunks of one tensor and of its message.
struct Chunks {
  int64_t entries, length, count;  // of the tensor, of a whole chunk, and how many chunks there are
  int64_t bytes;                   // of a whole chunk
  int bits, levels;

  __device__ int64_t LengthOf(int64_t chunk) const {
    return chunk + 1 < count ? length : entries - chunk * length;
  }
};

// Whether the codes of a chunk with this scale depend on its values.
template <typename T>
__device__ bool IsRounded(T scale) {
  return scale != 0 && scale != std::numeric_limits<T>::infinity();
}

struct Larger {
  template <typename Bits>
  __device__ Bits operator()(Bits a, Bits b) const {
    return a < b ? b : a;
  }
};

template <typename T>
__global__ void __launch_bounds__(kThreads)
    WriteScales(Chunks chunks, const T* values, uint8_t* message) {
  const auto infinity = device::MagnitudeBits(std::numeric_limits<T>::infinity());
  for (int64_t chunk = blockIdx.x; chunk < chunks.count; chunk += gridDim.x) {
    auto largest = device::MagnitudeBits(T{0});
    for (int64_t i = threadIdx.x; i < chunks.LengthOf(chunk); i += kThreads) {
      largest = Larger()(largest, device::MagnitudeBits(values[chunk * chunks.length + i]));
    }
    largest = BlockReduce(largest, Larger());
    if (threadIdx.x != 0) continue;
    device::StoreUnaligned(largest < infinity ? largest : infinity, message + chunk * chunks.bytes);
  }
}

// Only rounded chunks consume random numbers, so each must know how many come before it.
template <typename T>
__global__ void __launch_bounds__(kThreads)
    CountRounded(Chunks chunks, const uint8_t* message, int64_t* before) {
  const ThreadShare share(chunks.count);
  int64_t own = 0;
  for (int64_t chunk = share.begin; chunk < share.end; ++chunk) {
    before[chunk] = own;
    own += IsRounded(device::LoadUnaligned<T>(message + chunk * chunks.bytes)) ? 1 : 0;
  }
  const int64_t earlier = SumBefore(own);
  for (int64_t chunk = share.begin; chunk < share.end; ++chunk) before[chunk] += earlier;
}

// Encodes a group of eight entries, whose codes fill whole bytes.
template <typename T>
struct WriteCodes {
  Chunks chunks;
  const T* values;
  const int64_t* rounded_before;  // null for rounding to the nearest level
  uint64_t stream;
  uint8_t* message;

  __device__ void operator()(int64_t group) const {
    const int64_t groups = (chunks.length + 7) / 8, chunk = group / groups;
    const int64_t first = group % groups * 8;
    const int64_t count = std::min<int64_t>(8, chunks.LengthOf(chunk) - first);
    uint8_t* const own = message + chunk * chunks.bytes;
    const T scale = device::LoadUnaligned<T>(own);
    uint64_t codes = 0;
    std::array<uint32_t, 4> words = {};
    for (int k = 0; k < count; ++k) {
      int level = 0;
      if (IsRounded(scale)) {
        if (rounded_before != nullptr && k % 4 == 0) words = WordsOf(chunk, first + k);
        const T up = rounded_before == nullptr
                         ? T{0.5}
                         : static_cast<T>(words[k % 4] >> 8) * static_cast<T>(0x1p-24);
        const T x = values[chunk * chunks.length + first + k], most = static_cast<T>(chunks.levels);
        const T exact = (x < 0 ? -x : x) / scale * most + up;
        level = static_cast<int>(exact < most ? exact : most);
        if (x < 0) level = -level;
      }
      codes |= static_cast<uint64_t>(level + chunks.levels) << (k * chunks.bits);
    }
    uint8_t* const to = own + sizeof(T) + first / 8 * chunks.bits;
    for (int b = 0; 8 * b < count * chunks.bits; ++b)
      to[b] = static_cast<uint8_t>(codes >> (8 * b));
  }

  __device__ std::array<uint32_t, 4> WordsOf(int64_t chunk, int64_t entry) const {
    const int64_t pieces = (chunks.length + kQuantizePiece - 1) / kQuantizePiece;
    return WordsOfBlock(stream, (rounded_before[chunk] * pieces * kQuantizePiece + entry) / 4);
  }
};

template <typename T>
struct AddCodes {
  Chunks chunks;
  device::Terms messages;
  T step;  // 1 / levels
  T* out;

  __device__ void operator()(int64_t i) const {
    const int64_t at = i / chunks.length * chunks.bytes, bit = i % chunks.length * chunks.bits;
    T sum = out[i];
    for (int j = 0; j < messages.count; ++j) {
      const uint8_t* const own = static_cast<const uint8_t*>(messages.values[j].data) + at;
      const uint8_t* const from = own + sizeof(T) + bit / 8;
      const int both = from[0] | (bit % 8 + chunks.bits > 8 ? from[1] << 8 : 0);
      const int code = (both >> (bit % 8)) & ((1 << chunks.bits) - 1);
      const T scale = device::LoadUnaligned<T>(own);
      const T value = scale >= 0 && code <= 2 * chunks.levels
                          ? static_cast<T>(code - chunks.levels) * step * scale
                          : std::numeric_limits<T>::quiet_NaN();
      sum = sum + static_cast<T>(messages.weight[j]) * value;
    }
    out[i] = sum;
  }
};

class QuantizeKernels final : public CompressorKernels {
 public:
  QuantizeKernels(const QuantizeFormat& format, bool at_random)
      : format_(format), at_random_(at_random) {}

  int64_t ScratchBytes(int64_t count, DType type) const override {
    return at_random_ ? ChunksOf(count, type).count * SizeOf(DType::kI64) : 0;
  }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message,
              Buffer scratch) const override {
    const Chunks chunks = ChunksOf(values.count, values.type);
    uint8_t* const to = Data<uint8_t>(message);
    int64_t* const before = at_random_ ? Data<int64_t>(scratch) : nullptr;
    WithType(values, [&](auto zero) {
      using T = decltype(zero);
      Start(WriteScales<T>, GridFor(chunks.count), CurrentQueue(), chunks, Data<T>(values), to);
      if (at_random_) Start(CountRounded<T>, 1, CurrentQueue(), chunks, to, before);
      ForEach(WriteCodes<T>{chunks, Data<T>(values), before, streams.own, to},
              chunks.count * ((chunks.length + 7) / 8), CurrentQueue());
    });
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t, Buffer out, Buffer) const override {
    const Chunks chunks = ChunksOf(out.count, out.type);
    WithType(out, [&](auto zero) {
      using T = decltype(zero);
      InPortions(messages, [&](const device::Terms& some) {
        ForEach(AddCodes<T>{chunks, some, static_cast<T>(1.0 / chunks.levels), Data<T>(out)},
                out.count, CurrentQueue());
      });
    });
  }

 private:
  Chunks ChunksOf(int64_t entries, DType type) const {
    const int64_t length = std::min(format_.chunk, entries);
    const int64_t bytes = SizeOf(type) + PackedBytes(length, format_.bits);
    return {entries, length,       (entries + length - 1) / length,
            bytes,   format_.bits, format_.levels()};
  }

  const QuantizeFormat format_;
  const bool at_random_;
};

std::unique_ptr<CompressorKernels> Make(const QuantizeFormat& format, bool at_random) {
  return std::make_unique<QuantizeKernels>(format, at_random);
}

[[maybe_unused]] const bool is_linked = (make_quantize_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingQuantizeKernels(int bits, int chunk, bool at_random) {
  return new QuantizeKernels({bits, chunk}, at_random);
}

}  // namespace starling::cuda
