// signSGD's step for a script (core/device/cuda/list_rules.cuh).
#include "core/device/cuda/list_rules.cuh"
#include "optim/optimizers/sign_sgd/sign_sgd_kernel.h"
#include "optim/optimizers/sign_sgd/sign_sgd_rule-inl.h"

namespace starling::cuda {

extern "C" const char* StarlingSignSgd(const ScriptStream* where, const TensorList* list,
                                       const double* numbers) {
  const SignSgdStep step = SignSgdStepOf(numbers);
  return step.momentum == 0 ? RunRuleOnList<device_rules::SignSgdRule>(*where, *list, step)
                            : RunRuleOnList<device_rules::SignSgdMomentumRule>(*where, *list, step);
}

}  // namespace starling::cuda
