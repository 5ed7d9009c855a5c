// ops::WeightedSum for a script's lists of tensors (script_library.cuh), with the host's bits.
#include <cuda_runtime.h>

#include <cstdint>

#include "core/device/cuda/script_library.cuh"
#include "core/device/cuda/tensor_lists.cuh"

namespace starling::cuda {
namespace {

// Operand 0 receives the sum of the others, and may be one of them.
template <typename T>
struct SumOfOperands {
  static constexpr int kMostTerms = 128;

  int terms;
  T weight[kMostTerms];

  template <int n, typename Operands>
  __device__ void At(const Operands& operands, int64_t i) const {
    device::Pack<T, n> sum = device::LoadAny<T, n>(operands[1], i);
    for (int k = 0; k < n; ++k) sum.v[k] = weight[0] * sum.v[k];
    for (int j = 1; j < terms; ++j) {
      const device::Pack<T, n> values = device::LoadAny<T, n>(operands[1 + j], i);
      for (int k = 0; k < n; ++k) sum.v[k] = sum.v[k] + weight[j] * values.v[k];
    }
    device::StoreAny<T, n>(sum, operands[0], i);
  }
};

}  // namespace

extern "C" const char* StarlingWeightedSums(const ScriptStream* where, const TensorList* list,
                                            const double* weights) {
  const int terms = static_cast<int>(list->width) - 1;
  if (terms < 1 || terms > SumOfOperands<float>::kMostTerms) return "a sum has 1 to 128 terms";
  return OnGpu(*where, [&] {
    WithTypeOf(*list, [&](auto zero) {
      using T = decltype(zero);
      SumOfOperands<T> body{terms, {}};
      for (int j = 0; j < terms; ++j) body.weight[j] = static_cast<T>(weights[j]);
      LaunchOnList<T>(*list, body, where->stream);
    });
  });
}

// Returns the latest CUDA that the driver supports, such as 12080 for 12.8, or 0.
extern "C" int StarlingDriverVersion() {
  int version = 0;
  cudaDriverGetVersion(&version);
  return version;
}

}  // namespace starling::cuda
