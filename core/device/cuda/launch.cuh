// Runs the functors of core/device/elements.h on a queue of the device.
#ifndef CORE_DEVICE_CUDA_LAUNCH_CUH_
#define CORE_DEVICE_CUDA_LAUNCH_CUH_

#include <cuda_runtime.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/device/device.h"
#include "core/device/elements.h"
#include "glog/logging.h"

namespace starling::cuda {

inline absl::Status StatusOf(cudaError_t error, absl::string_view what) {
  if (error == cudaSuccess) return absl::OkStatus();
  return absl::InternalError(absl::StrCat(what, ": CUDA says ", cudaGetErrorString(error)));
}

inline cudaStream_t StreamOf(Queue* queue) { return reinterpret_cast<cudaStream_t>(queue); }

constexpr int kThreads = 256;

// Returns a number of blocks that fills a card, but leaves each thread several pieces to do.
inline int BlocksFor(int64_t pieces) {
  constexpr int64_t kMostBlocks = 132 * 16;
  return static_cast<int>(std::clamp<int64_t>((pieces + kThreads - 1) / kThreads, 1, kMostBlocks));
}

// Does this thread's share of `count` elements.
template <int n, typename Body>
__device__ void DoElements(const Body& body, int64_t count) {
  const int64_t thread = static_cast<int64_t>(blockIdx.x) * kThreads + threadIdx.x;
  const int64_t threads = static_cast<int64_t>(gridDim.x) * kThreads;
  const int64_t pieces = count / n;
  for (int64_t piece = thread; piece < pieces; piece += threads) body.template At<n>(piece * n);
  for (int64_t i = pieces * n + thread; i < count; i += threads) body.template At<1>(i);
}

template <int n, typename Body>
__global__ void __launch_bounds__(kThreads) Run(const __grid_constant__ Body body, int64_t count) {
  DoElements<n>(body, count);
}

// Starts `kernel` on `blocks` blocks.
template <typename... Parameters, typename... Arguments>
void Start(void (*kernel)(Parameters...), int blocks, Queue* queue, Arguments&&... arguments) {
  cudaLaunchConfig_t config = {};
  config.gridDim = dim3(blocks);
  config.blockDim = dim3(kThreads);
  config.stream = StreamOf(queue);
  // Device::Wait reports errors of this call.
  cudaLaunchKernelEx(&config, kernel, std::forward<Arguments>(arguments)...);
}

// Runs `body` for `count` elements. `aligned` says that every buffer begins where n elements of its
// type may be loaded at once.
template <int n, typename Body>
void Launch(const Body& body, int64_t count, bool aligned, Queue* queue) {
  if (count == 0) return;
  if (aligned) {
    Start(Run<n, Body>, BlocksFor(count / n), queue, body, count);
  } else {
    Start(Run<1, Body>, BlocksFor(count), queue, body, count);
  }
}

template <typename Body>
struct OneByOne {
  Body body;

  template <int n>
  __device__ void At(int64_t i) const {
    body(i);
  }
};

// Calls body(i) for each i below `count`.
template <typename Body>
void ForEach(const Body& body, int64_t count, Queue* queue) {
  if (count == 0) return;
  Start(Run<1, OneByOne<Body>>, BlocksFor(count), queue, OneByOne<Body>{body}, count);
}

// Calls use(T()), where T is the type of `buffer`: float or double.
template <typename Use>
auto WithType(const Buffer& buffer, const Use& use) {
  return buffer.type == DType::kF64 ? use(double()) : use(float());
}

template <typename T>
T* Data(const Buffer& buffer) {
  return static_cast<T*>(buffer.data);
}

// How many values of type T a thread reads at once.
template <typename T>
constexpr int kPiece = 16 / sizeof(T);

// Returns whether pieces of n elements may be loaded at once from the beginning of `buffer`.
inline bool IsAligned(const Buffer& buffer, int n) {
  return reinterpret_cast<uintptr_t>(buffer.data) % (n * SizeOf(buffer.type)) == 0;
}

inline void Zero(void* memory, int64_t bytes, Queue* queue) {
  cudaMemsetAsync(memory, 0, bytes, StreamOf(queue));
}

inline device::Numbers NumbersOf(const Buffer& buffer) { return {buffer.data, buffer.type}; }

// Calls use(terms) for consecutive portions of any number of sources.
template <typename Use>
void InPortions(absl::Span<const Source> sources, const Use& use) {
  device::Terms terms;
  for (const Source& source : sources) {
    terms.values[terms.count] = NumbersOf(source.values);
    terms.weight[terms.count++] = source.weight;
    if (terms.count < device::Terms::kMost && &source != &sources.back()) continue;
    use(terms);
    terms.count = 0;
  }
}

// Calls launch(terms), whose weighted sum in T is bitwise that of any number of `sources`, from
// their element `offset` on. Sources that do not fit are first added up, in order, in temporary
// memory: the destination may be a later source, or narrower than T.
template <typename T, typename Use>
void WithTerms(absl::Span<const Source> sources, int64_t offset, int64_t count, Queue* queue,
               const Use& launch) {
  if (count == 0) return;
  device::Terms terms;
  void* partial = nullptr;
  for (const Source& source : sources) {
    if (terms.count == device::Terms::kMost) {
      // Device::Wait reports a failure.
      if (partial == nullptr &&
          cudaMallocAsync(&partial, count * sizeof(T), StreamOf(queue)) != cudaSuccess) {
        return;
      }
      const device::Numbers sum{partial, DTypeOf<T>::value};
      Launch<1>(device::WeightedSum<T>{terms, sum}, count, /*aligned=*/true, queue);
      terms.values[0] = sum;
      terms.weight[0] = 1;
      terms.count = 1;
    }
    terms.values[terms.count] = NumbersOf(source.values.Slice(offset, count));
    terms.weight[terms.count++] = source.weight;
  }
  launch(terms);
  if (partial != nullptr) cudaFreeAsync(partial, StreamOf(queue));
}

}  // namespace starling::cuda

#endif  // CORE_DEVICE_CUDA_LAUNCH_CUH_
