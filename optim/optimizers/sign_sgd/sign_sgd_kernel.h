// The passes over memory of descent by signs (see sign_sgd.cc for the equations).
#ifndef OPTIM_OPTIMIZERS_SIGN_SGD_SIGN_SGD_KERNEL_H_
#define OPTIM_OPTIMIZERS_SIGN_SGD_SIGN_SGD_KERNEL_H_

#include "core/ops/fused_pass.h"

namespace starling {

struct SignSgdStep {
  double lr, weight_decay, momentum;
};

// Takes the numbers of SignSgd::RuleOf.
inline SignSgdStep SignSgdStepOf(const double* n) { return {n[0], n[1], n[2]}; }

// The pass without momentum. It has no state.
STARLING_DECLARE_FUSED_PASS(SignSgdPass, SignSgdStep);

// The pass with momentum. Its one state is the mean gradient.
STARLING_DECLARE_FUSED_PASS(SignSgdMomentumPass, SignSgdStep);

}  // namespace starling

#endif  // OPTIM_OPTIMIZERS_SIGN_SGD_SIGN_SGD_KERNEL_H_
