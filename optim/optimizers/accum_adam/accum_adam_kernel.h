// The passes over memory of AccumAdam (see accum_adam.cc for the equations).
#ifndef OPTIM_OPTIMIZERS_ACCUM_ADAM_ACCUM_ADAM_KERNEL_H_
#define OPTIM_OPTIMIZERS_ACCUM_ADAM_ACCUM_ADAM_KERNEL_H_

#include "core/ops/fused_pass.h"
#include "optim/optimizers/adam_rule.h"

namespace starling {

struct AccumAdamStep {
  AdamStep adam;
  double share;  // the weight of this gradient in the window's mean, which is 1 / window
};

// These two take the numbers of AccumAdam::RuleOf.
inline AccumAdamStep AccumAdamStepOf(const double* n) { return {AdamStepOf(n), n[7]}; }
inline bool EndsWindow(const double* n) { return n[8] != 0; }

// The pass of a step inside a window. Its states are b, m and v, of which it writes b only.
STARLING_DECLARE_FUSED_PASS(AccumAdamPass, AccumAdamStep);

// The pass of the last step of a window. It writes all three states.
STARLING_DECLARE_FUSED_PASS(AccumAdamCommitPass, AccumAdamStep);

}  // namespace starling

#endif  // OPTIM_OPTIMIZERS_ACCUM_ADAM_ACCUM_ADAM_KERNEL_H_
