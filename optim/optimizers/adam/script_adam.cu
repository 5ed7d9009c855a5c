// Adam's step for a script (core/device/cuda/list_rules.cuh).
#include "core/device/cuda/list_rules.cuh"
#include "optim/optimizers/adam/adam_kernel.h"
#include "optim/optimizers/adam/adam_rule-inl.h"

namespace starling::cuda {

extern "C" const char* StarlingAdam(const ScriptStream* where, const TensorList* list,
                                    const double* numbers) {
  return RunRuleOnList<device_rules::AdamRule>(*where, *list, AdamStepOf(numbers));
}

}  // namespace starling::cuda
