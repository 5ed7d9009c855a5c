// Runs an optimizer's rule (core/ops/fused_pass.h) on a script's lists of tensors. It has the
// host's bits, and rounds 16-bit operands once. Include this before the rule.
#ifndef CORE_DEVICE_CUDA_LIST_RULES_CUH_
#define CORE_DEVICE_CUDA_LIST_RULES_CUH_

#include <cstdint>

#include "core/device/cuda/fused_pass.cuh"
#include "core/device/cuda/script_library.cuh"
#include "core/device/cuda/tensor_lists.cuh"

namespace starling::cuda {

// The operands are x, the gradient and the rule's states.
template <template <typename> class Rule, typename T>
struct RuleOnOperands {
  static constexpr int kStates = Rule<T>::kStates;
  static constexpr int kRoom = kStates > 0 ? kStates : 1;  // An array cannot be empty.

  Rule<T> rule;

  template <int n, typename Operands>
  __device__ void At(const Operands& operands, int64_t i) const {
    device::Pack<T, n> x = device::LoadAny<T, n>(operands[0], i);
    const device::Pack<T, n> gradient = device::LoadAny<T, n>(operands[1], i);
    device::Pack<T, n> states[kRoom];
    for (int j = 0; j < kStates; ++j) states[j] = device::LoadAny<T, n>(operands[2 + j], i);
    for (int k = 0; k < n; ++k) {
      T own[kRoom];
      for (int j = 0; j < kStates; ++j) own[j] = states[j].v[k];
      rule(x.v[k], gradient.v[k], own);
      for (int j = 0; j < kStates; ++j) states[j].v[k] = own[j];
    }
    device::StoreAny<T, n>(x, operands[0], i);
    for (int j = 0; j < Rule<T>::kWritten; ++j) {
      device::StoreAny<T, n>(states[j], operands[2 + j], i);
    }
  }
};

// Returns null, or the error.
template <template <typename> class Rule, typename Step>
const char* RunRuleOnList(const ScriptStream& where, const TensorList& list, const Step& step) {
  if (list.width != 2 + Rule<float>::kStates) return "the rule has another number of states";
  return OnGpu(where, [&] {
    WithTypeOf(list, [&](auto zero) {
      using T = decltype(zero);
      LaunchOnList<T>(list, RuleOnOperands<Rule, T>{Rule<T>(step)}, where.stream);
    });
  });
}

}  // namespace starling::cuda

#endif  // CORE_DEVICE_CUDA_LIST_RULES_CUH_
