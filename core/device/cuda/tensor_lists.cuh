// Runs an elementwise functor on many tensors in few launches. A launch takes its addresses by
// value, so it needs no memory on the device, and a CUDA graph can capture it.
//
// The functor's At<n>(operands, i) handles n consecutive elements of one tensor from element i on.
#ifndef CORE_DEVICE_CUDA_TENSOR_LISTS_CUH_
#define CORE_DEVICE_CUDA_TENSOR_LISTS_CUH_

#include <algorithm>
#include <cstdint>

#include "core/buffer.h"
#include "core/device/cuda/launch.cuh"
#include "core/device/elements.h"

namespace starling::cuda {

// Tensors with `width` operands each. These have equally many elements, of any floating-point type.
struct TensorList {
  int64_t tensors;
  int64_t width;
  const int64_t* counts;  // by tensor
  void* const* data;      // These two are by tensor, and then by operand.
  const int32_t* types;   // DTypes
};

// As much of a list as fits into a kernel's arguments.
struct TensorBatch {
  static constexpr int kMostTensors = 64;
  static constexpr int kMostOperands = 192;
  static constexpr int kElementsPerBlock = 32 * kThreads;

  int tensors = 0;
  int width = 0;
  int first_block[kMostTensors + 1] = {};
  int64_t count[kMostTensors];
  bool is_aligned[kMostTensors];
  void* data[kMostOperands];
  uint8_t type[kMostOperands];
};

// The operands of one tensor in a batch. With kAllBF16 no load lies in a branch on its type, so a
// thread waits for all its loads at once.
template <bool kAllBF16>
struct TensorOperands {
  const TensorBatch& batch;
  int first;

  __device__ device::Numbers operator[](int k) const {
    const DType type = kAllBF16 ? DType::kBF16 : static_cast<DType>(batch.type[first + k]);
    return {batch.data[first + k], type};
  }
};

template <int n, bool kAllBF16, typename Body>
__global__ void __launch_bounds__(kThreads)
    RunOnBatch(const __grid_constant__ TensorBatch batch, const __grid_constant__ Body body) {
  const int block = static_cast<int>(blockIdx.x);
  int tensor = 0;
  while (block >= batch.first_block[tensor + 1]) ++tensor;
  const TensorOperands<kAllBF16> operands{batch, tensor * batch.width};

  const int64_t begin = int64_t{block - batch.first_block[tensor]} * TensorBatch::kElementsPerBlock;
  const int64_t left = batch.count[tensor] - begin;
  const int count = left < TensorBatch::kElementsPerBlock ? static_cast<int>(left)
                                                          : TensorBatch::kElementsPerBlock;
  const int in_pieces = batch.is_aligned[tensor] ? count / n * n : 0;
  const int thread = static_cast<int>(threadIdx.x);
  for (int i = thread * n; i < in_pieces; i += kThreads * n) {
    body.template At<n>(operands, begin + i);
  }
  for (int i = in_pieces + thread; i < count; i += kThreads) {
    body.template At<1>(operands, begin + i);
  }
}

// Appends the list's tensor number `tensor`. Its pieces have n elements.
inline void AddToBatch(const TensorList& list, int64_t tensor, int n, TensorBatch* batch) {
  const int place = batch->tensors++;
  const int64_t count = list.counts[tensor];
  const int64_t blocks = (count - 1) / TensorBatch::kElementsPerBlock + 1;
  batch->first_block[place + 1] = batch->first_block[place] + static_cast<int>(blocks);
  batch->count[place] = count;
  batch->is_aligned[place] = true;
  for (int k = 0; k < batch->width; ++k) {
    void* const data = list.data[tensor * list.width + k];
    const int32_t type = list.types[tensor * list.width + k];
    batch->data[place * batch->width + k] = data;
    batch->type[place * batch->width + k] = static_cast<uint8_t>(type);
    batch->is_aligned[place] &=
        reinterpret_cast<uintptr_t>(data) % (n * SizeOf(static_cast<DType>(type))) == 0;
  }
}

template <int n, bool kAllBF16, typename Body>
void LaunchInPieces(const TensorList& list, const Body& body, Queue* queue) {
  static_assert(sizeof(TensorBatch) + sizeof(Body) <= 4096, "the limit of a kernel's arguments");
  for (int64_t next = 0; next < list.tensors;) {
    TensorBatch batch;
    batch.width = static_cast<int>(list.width);
    const int most = std::min(TensorBatch::kMostTensors, TensorBatch::kMostOperands / batch.width);
    for (; next < list.tensors && batch.tensors < most; ++next) {
      if (list.counts[next] > 0) AddToBatch(list, next, n, &batch);
    }
    if (batch.tensors > 0) {
      Start(RunOnBatch<n, kAllBF16, Body>, batch.first_block[batch.tensors], queue, batch, body);
    }
  }
}

// `T` is the type of the computation. A thread loads up to 16 bytes of each operand at once.
template <typename T, typename Body>
void LaunchOnList(const TensorList& list, const Body& body, Queue* queue) {
  if constexpr (sizeof(T) == sizeof(float)) {
    const auto is_bf16 = [](int32_t type) { return static_cast<DType>(type) == DType::kBF16; };
    if (std::all_of(list.types, list.types + list.tensors * list.width, is_bf16)) {
      return LaunchInPieces<kPiece<uint16_t>, /*kAllBF16=*/true>(list, body, queue);
    }
  }
  LaunchInPieces<kPiece<T>, /*kAllBF16=*/false>(list, body, queue);
}

// Calls use(T()), where T is the type in which a list is computed: double if its first operand is.
template <typename Use>
void WithTypeOf(const TensorList& list, const Use& use) {
  if (list.tensors > 0) WithType({nullptr, 0, static_cast<DType>(list.types[0])}, use);
}

}  // namespace starling::cuda

#endif  // CORE_DEVICE_CUDA_TENSOR_LISTS_CUH_
