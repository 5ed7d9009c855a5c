// SGD's step for a script (core/device/cuda/list_rules.cuh).
#include "core/device/cuda/list_rules.cuh"
#include "optim/optimizers/sgd/sgd_kernel.h"
#include "optim/optimizers/sgd/sgd_rule-inl.h"

namespace starling::cuda {

extern "C" const char* StarlingSgd(const ScriptStream* where, const TensorList* list,
                                   const double* numbers) {
  const SgdStep step = SgdStepOf(numbers);
  return step.momentum == 0 ? RunRuleOnList<device_rules::SgdRule>(*where, *list, step)
                            : RunRuleOnList<device_rules::SgdMomentumRule>(*where, *list, step);
}

}  // namespace starling::cuda
