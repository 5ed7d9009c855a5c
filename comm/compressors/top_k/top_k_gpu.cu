// top_k.cc on a GPU, bitwise identical. A block finds the k-th largest magnitude of a chunk by
// radix selection, a byte per pass, and then writes the chosen entries in their order.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <utility>

#include "comm/compressors/top_k/sender_weights.h"
#include "comm/compressors/top_k/top_k_gpu.h"
#include "core/device/cuda/block.cuh"
#include "core/device/cuda/launch.cuh"

namespace starling::cuda {
namespace {

constexpr int64_t kIndexBytes = sizeof(uint16_t);

// The chunks of one tensor. Only the last may be shorter than the others.
struct Selection {
  int64_t chunks, length, kept, last_length, last_kept;

  STARLING_HOST_DEVICE int64_t chosen() const { return (chunks - 1) * kept + last_kept; }
  __device__ int64_t LengthOf(int64_t chunk) const {
    return chunk + 1 < chunks ? length : last_length;
  }

  // Returns the entry that index i of a message names, or -1 if no sender writes that index.
  __device__ int64_t EntryOf(const uint8_t* message, int64_t i) const {
    const int64_t chunk = i / kept;
    const uint8_t* const at = message + i * kIndexBytes;
    const int index = device::LoadUnaligned<uint16_t>(at);
    const int previous = i % kept == 0 ? -1 : device::LoadUnaligned<uint16_t>(at - kIndexBytes);
    return index > previous && index < LengthOf(chunk) ? chunk * length + index : -1;
  }
};

template <typename Bits>
struct Threshold {
  Bits magnitude;  // the smallest that is chosen
  int equal;       // how many entries of that magnitude are
};

template <typename T>
__device__ auto FindThreshold(const T* values, int64_t length, int kept) {
  static_assert(kThreads == 256, "one thread per value of a byte");
  using Bits = decltype(device::MagnitudeBits(T{0}));
  __shared__ int counts[kThreads];
  __shared__ Threshold<Bits> narrowed;
  Threshold<Bits> found = {0, kept};
  Bits known = 0;  // the bytes of the magnitude that were found
  for (int shift = 8 * sizeof(T) - 8; shift >= 0; shift -= 8) {
    counts[threadIdx.x] = 0;
    __syncthreads();
    for (int64_t i = threadIdx.x; i < length; i += kThreads) {
      const Bits magnitude = device::MagnitudeBits(values[i]);
      if ((magnitude & known) == found.magnitude) atomicAdd(&counts[magnitude >> shift & 255], 1);
    }
    __syncthreads();
    const Bits byte = 255 - threadIdx.x;
    const int own = counts[byte], larger = SumBefore(own);
    if (larger < found.equal && found.equal <= larger + own) {
      narrowed = {found.magnitude | byte << shift, found.equal - larger};
    }
    __syncthreads();
    found = narrowed;
    known |= Bits{255} << shift;
  }
  return found;
}

template <typename T>
__global__ void __launch_bounds__(kThreads)
    Choose(Selection selection, const T* all, uint8_t* indices, uint8_t* few) {
  for (int64_t chunk = blockIdx.x; chunk < selection.chunks; chunk += gridDim.x) {
    const T* const values = all + chunk * selection.length;
    const int64_t kept = chunk + 1 < selection.chunks ? selection.kept : selection.last_kept;
    const auto last = FindThreshold(values, selection.LengthOf(chunk), static_cast<int>(kept));
    const ThreadShare share(selection.LengthOf(chunk));
    int larger = 0, equal = 0;
    for (int64_t i = share.begin; i < share.end; ++i) {
      larger += device::MagnitudeBits(values[i]) > last.magnitude ? 1 : 0;
      equal += device::MagnitudeBits(values[i]) == last.magnitude ? 1 : 0;
    }
    larger = SumBefore(larger);
    equal = SumBefore(equal);
    int64_t next = chunk * selection.kept + larger + (equal < last.equal ? equal : last.equal);
    for (int64_t i = share.begin; i < share.end; ++i) {
      const auto magnitude = device::MagnitudeBits(values[i]);
      if (magnitude < last.magnitude) continue;
      if (magnitude == last.magnitude && equal++ >= last.equal) continue;
      device::StoreUnaligned(static_cast<uint16_t>(i), indices + next * kIndexBytes);
      device::StoreUnaligned(values[i], few + next * sizeof(T));
      ++next;
    }
  }
}

template <typename T>
struct WeighSenders {
  Selection selection;
  const uint8_t* message;
  T weight;
  T* senders;

  __device__ void operator()(int64_t i) const {
    const int64_t entry = selection.EntryOf(message, i);
    if (entry >= 0) senders[entry] = senders[entry] + weight;
  }
};

template <typename T>
struct AddChosen {
  Selection selection;
  const uint8_t* message;
  const uint8_t* few;
  const T* senders;  // null for the mean over all workers
  T weight, all;
  T* out;
  int32_t* damaged;

  __device__ void operator()(int64_t i) const {
    const int64_t entry = selection.EntryOf(message, i);
    if (entry < 0) {
      *damaged = 1;
      return;
    }
    const T share = senders == nullptr || weight == 0 ? weight : weight * (all / senders[entry]);
    out[entry] = out[entry] + share * device::LoadUnaligned<T>(few + i * sizeof(T));
  }
};

template <typename T>
struct MarkDamage {
  const int32_t* damaged;
  T* out;

  __device__ void operator()(int64_t) const {
    if (*damaged != 0) *out = std::numeric_limits<T>::quiet_NaN();
  }
};

class TopKKernels final : public CompressorKernels {
 public:
  explicit TopKKernels(TopKKernelOptions options) : options_(std::move(options)) {}

  int64_t ScratchBytes(int64_t count, DType type) const override {
    const int64_t own = PartsOf(count, type).nested;
    if (options_.values == nullptr) return own;
    return own + options_.values->ScratchBytes(SelectionOf(count).chosen(), type);
  }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message,
              Buffer scratch) const override {
    const Selection selection = SelectionOf(values.count);
    const Parts parts = PartsOf(values.count, values.type);
    const Buffer sent = From(message, selection.chosen() * kIndexBytes);
    const Buffer few = options_.values == nullptr ? sent : From(scratch, parts.few);
    WithType(values, [&](auto zero) {
      using T = decltype(zero);
      Start(Choose<T>, GridFor(selection.chunks), CurrentQueue(), selection, Data<T>(values),
            Data<uint8_t>(message), Data<uint8_t>(few));
    });
    if (options_.values == nullptr) return;
    options_.values->Encode({few.data, selection.chosen(), values.type, Place::kDevice}, streams,
                            sent, From(scratch, parts.nested));
  }

  void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                  Buffer scratch) const override {
    const Selection selection = SelectionOf(out.count);
    const Parts parts = PartsOf(out.count, out.type);
    Queue* const queue = CurrentQueue();
    Zero(scratch.data, parts.few, queue);
    int32_t* const damaged = Data<int32_t>(scratch);
    const SenderWeights weights(messages);
    WithType(out, [&](auto zero) {
      using T = decltype(zero);
      T* const senders = options_.over_senders ? static_cast<T*>(scratch.data) + 1 : nullptr;
      for (size_t j = 0; senders != nullptr && j < messages.size(); ++j) {
        ForEach(WeighSenders<T>{selection, Data<uint8_t>(messages[j].values),
                                static_cast<T>(weights.Of(messages[j])), senders},
                selection.chosen(), queue);
      }
      for (const Source& message : messages) {
        Buffer few = From(message.values, selection.chosen() * kIndexBytes);
        if (options_.values != nullptr) {
          const Source sent{1, few};
          few = {From(scratch, parts.few).data, selection.chosen(), out.type, Place::kDevice};
          Zero(few.data, few.bytes(), queue);
          options_.values->AddDecoded({sent}, shared, few, From(scratch, parts.nested));
        }
        ForEach(AddChosen<T>{selection, Data<uint8_t>(message.values), Data<uint8_t>(few), senders,
                             static_cast<T>(message.weight), static_cast<T>(weights.total()),
                             Data<T>(out), damaged},
                selection.chosen(), queue);
      }
      ForEach(MarkDamage<T>{damaged, Data<T>(out)}, 1, queue);
    });
  }

 private:
  // Scratch memory holds a flag for damage and the senders of each entry, then from byte `few` on
  // the chosen values, and from `nested` on the scratch memory of their compressor.
  struct Parts {
    int64_t few, nested;
  };

  Parts PartsOf(int64_t count, DType type) const {
    const auto padded = [](int64_t bytes) { return (bytes + 7) / 8 * 8; };
    const int64_t few = padded((1 + (options_.over_senders ? count : 0)) * SizeOf(type));
    if (options_.values == nullptr) return {few, few};
    return {few, few + padded(SelectionOf(count).chosen() * SizeOf(type))};
  }

  Selection SelectionOf(int64_t count) const {
    const int64_t length = std::min(options_.share.chunk, count);
    const int64_t chunks = (count + length - 1) / length;
    const int64_t last = count - (chunks - 1) * length;
    return {chunks, length, options_.share.KeptOf(length), last, options_.share.KeptOf(last)};
  }

  static Buffer From(const Buffer& bytes, int64_t first) {
    return bytes.Slice(first, bytes.count - first);
  }

  const TopKKernelOptions options_;
};

std::unique_ptr<CompressorKernels> Make(TopKKernelOptions options) {
  return std::make_unique<TopKKernels>(std::move(options));
}

[[maybe_unused]] const bool is_linked = (make_top_k_kernels = Make, true);

}  // namespace

// For comm/compressors/script_compressors.cu.
extern "C" CompressorKernels* StarlingTopKKernels(int chunk, double fraction, bool fixed_count,
                                                  bool over_senders) {
  return new TopKKernels({{chunk, fraction, fixed_count}, over_senders, nullptr});
}

}  // namespace starling::cuda
