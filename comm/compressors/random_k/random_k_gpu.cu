// random_k.cc on a GPU, bitwise identical. Each thread handles one run.
#include <cstdint>
#include <limits>
#include <memory>

#include "comm/compressors/messages.h"
#include "comm/compressors/random_k/random_k_gpu.h"
#include "core/device/cuda/launch.cuh"

namespace starling::cuda {
namespace {

struct Draw {
  int64_t count, runs;
  uint64_t stream;

  __device__ int64_t EntryOf(int64_t run) const {
    const int64_t begin = run * count / runs;
    const uint64_t length = (run + 1) * count / runs - begin;
    return begin + static_cast<int64_t>((WordsOfBlock(stream, run / 4)[run % 4] * length) >> 32);
  }
};

template <typename T>
struct TakeDrawn {
  Draw draw;
  const T* values;
  const T* not_finite;
  uint8_t* message;

  __device__ void operator()(int64_t run) const {
    const T value =
        *not_finite == 0 ? values[draw.EntryOf(run)] : std::numeric_limits<T>::quiet_NaN();
    device::StoreUnaligned(value, message + run * sizeof(T));
  }
};

template <typename T>
struct AddDrawn {
  Draw draw;
  device::Terms messages;
  T* out;

  __device__ void operator()(int64_t run) const {
    T* const entry = out + draw.EntryOf(run);
    T sum = *entry;
    for (int j = 0; j < messages.count; ++j) {
      const auto* const message = static_cast<const uint8_t*>(messages.values[j].data);
      const T value = device::LoadUnaligned<T>(message + run * sizeof(T));
      sum = sum + static_cast<T>(messages.weight[j]) * value;
    }
    *entry = sum;
  }
};

class RandomKKernels final : public CompressorKernels {
 public:
  explicit RandomKKernels(double fraction) : fraction_(fraction) {}

  int64_t ScratchBytes(int64_t, DType type) const override { return SizeOf(type); }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message,
              Buffer scratch) const override {
    const Draw draw = DrawOf(values, streams.shared);
    Zero(scratch.data, SizeOf(values.type), CurrentQueue());
    WithType(values, [&](auto zero) {
      using T = decltype(zero);
      Launch<kPiece<T>>(device::MarkNotFinite<T>{Data<T>(values), Data<T>(scratch)}, values.count,
                        IsAligned(values, kPiece<T>), CurrentQueue());
      ForEach(TakeDrawn<T>{draw, Data<T>(values), Data<T>(scratch), Data<uint8_t>(message)},
              draw.runs, CurrentQueue());
    });
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                  Buffer) const override {
    const Draw draw = DrawOf(out, shared);
    WithType(out, [&](auto zero) {
      using T = decltype(zero);
      InPortions(messages, [&](const device::Terms& some) {
        ForEach(AddDrawn<T>{draw, some, Data<T>(out)}, draw.runs, CurrentQueue());
      });
    });
  }

 private:
  Draw DrawOf(const Buffer& values, uint64_t stream) const {
    return {values.count, ShareOf(fraction_, values.count), stream};
  }

  const double fraction_;
};

std::unique_ptr<CompressorKernels> Make(double fraction) {
  return std::make_unique<RandomKKernels>(fraction);
}

[[maybe_unused]] const bool is_linked = (make_random_k_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingRandomKKernels(double fraction) {
  return new RandomKKernels(fraction);
}

}  // namespace starling::cuda
