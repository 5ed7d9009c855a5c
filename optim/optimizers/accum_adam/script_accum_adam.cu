// The step of starling.AccumAdamW for a script's lists of tensors (script_library.cuh). It has the
// host's bits, and rounds 16-bit operands once.
#include <cstdint>

#include "core/device/cuda/fused_pass.cuh"
#include "core/device/cuda/script_library.cuh"
#include "core/device/cuda/tensor_lists.cuh"
#include "optim/optimizers/accum_adam/accum_adam_kernel.h"
#include "optim/optimizers/accum_adam/accum_adam_rule-inl.h"

namespace starling::cuda {
namespace {

// The operands are x, the gradient and the rule's states.
template <template <typename> class Rule, typename T>
struct RuleOnOperands {
  static constexpr int kStates = Rule<T>::kStates;

  Rule<T> rule;

  template <int n>
  __device__ void At(const TensorOperands& operands, int64_t i) const {
    device::Pack<T, n> x = device::LoadAny<T, n>(operands[0], i);
    const device::Pack<T, n> gradient = device::LoadAny<T, n>(operands[1], i);
    device::Pack<T, n> states[kStates];
    for (int j = 0; j < kStates; ++j) states[j] = device::LoadAny<T, n>(operands[2 + j], i);
    for (int k = 0; k < n; ++k) {
      T own[kStates];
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

template <template <typename> class Rule>
void RunRuleOnList(const TensorList& list, const AccumAdamStep& step, Queue* queue) {
  WithTypeOf(list, [&](auto zero) {
    using T = decltype(zero);
    LaunchOnList<kPiece<T>>(list, RuleOnOperands<Rule, T>{Rule<T>(step)}, queue);
  });
}

}  // namespace

// `n` has the numbers of AccumAdam::RuleOf.
extern "C" const char* StarlingAccumAdam(const ScriptStream* where, const TensorList* list,
                                         const double* n) {
  const AccumAdamStep step{{n[0], n[1], n[2], n[3], n[4], n[5], n[6]}, n[7]};
  const bool ends_window = n[8] != 0;
  return OnGpu(*where, [&] {
    if (ends_window) {
      RunRuleOnList<device_rules::AccumAdamCommitRule>(*list, step, where->stream);
    } else {
      RunRuleOnList<device_rules::AccumAdamRule>(*list, step, where->stream);
    }
  });
}

}  // namespace starling::cuda
