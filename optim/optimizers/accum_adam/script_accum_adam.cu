// AccumAdam's step for a script (core/device/cuda/list_rules.cuh).
#include "core/device/cuda/list_rules.cuh"
#include "optim/optimizers/accum_adam/accum_adam_kernel.h"
#include "optim/optimizers/accum_adam/accum_adam_rule-inl.h"

namespace starling::cuda {

extern "C" const char* StarlingAccumAdam(const ScriptStream* where, const TensorList* list,
                                         const double* numbers) {
  const AccumAdamStep step = AccumAdamStepOf(numbers);
  return EndsWindow(numbers) ? RunRuleOnList<device_rules::AccumAdamCommitRule>(*where, *list, step)
                             : RunRuleOnList<device_rules::AccumAdamRule>(*where, *list, step);
}

}  // namespace starling::cuda
