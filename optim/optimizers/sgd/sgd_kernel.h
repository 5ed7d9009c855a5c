// The passes over memory of SGD (see sgd.cc for the equations).
#ifndef OPTIM_OPTIMIZERS_SGD_SGD_KERNEL_H_
#define OPTIM_OPTIMIZERS_SGD_SGD_KERNEL_H_

#include "core/ops/fused_pass.h"

namespace starling {

struct SgdStep {
  double lr, weight_decay, momentum;
  bool nesterov;
};

// Takes the numbers of Sgd::RuleOf.
inline SgdStep SgdStepOf(const double* n) { return {n[0], n[1], n[2], n[3] != 0}; }

// The pass without momentum. It has no state.
STARLING_DECLARE_FUSED_PASS(SgdPass, SgdStep);

// The pass with momentum. Its one state is the velocity.
STARLING_DECLARE_FUSED_PASS(SgdMomentumPass, SgdStep);

}  // namespace starling

#endif  // OPTIM_OPTIMIZERS_SGD_SGD_KERNEL_H_
