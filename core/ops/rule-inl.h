// Macros to put around the rules of fused passes (fused_pass.h). With them a rule is written once
// and compiles for every vector unit of the host and, by nvcc, for the device:
//
//   #include "core/ops/rule-inl.h"
//   #include "optim/optimizers/descent/descent_kernel.h"
//
//   // The guard is a toggle, because this is included once per vector unit.
//   #if defined(DESCENT_RULE_INL_H_) == defined(HWY_TARGET_TOGGLE)
//   ...
//   STARLING_RULES_BEGIN
//   template <typename V>
//   class DescentRule {
//     ...
//     STARLING_RULE void operator()(V& x, V g, V* state) const { ... }
//   };
//   STARLING_RULES_END

#ifdef STARLING_RULES_FOR_DEVICE  // by core/device/cuda/fused_pass.cuh

#include "core/ops/number.h"

#ifndef STARLING_RULE
#define STARLING_RULE STARLING_HOST_DEVICE
#define STARLING_RULES_BEGIN \
  namespace starling {       \
  namespace device_rules {
#define STARLING_RULES_END \
  }                        \
  }
#endif

#else

#include "core/ops/fused_pass-inl.h"

#ifndef STARLING_RULE
#define STARLING_RULE HWY_INLINE
// The vector unit, and with it the namespace, changes from one inclusion to the next. Highway's
// pragmas come last, because GCC 14 drops whatever follows them in a macro.
#define STARLING_RULES_BEGIN \
  namespace starling {       \
  namespace HWY_NAMESPACE {  \
  HWY_BEFORE_NAMESPACE();
#define STARLING_RULES_END \
  }                        \
  }                        \
  HWY_AFTER_NAMESPACE();
#endif

#endif  // STARLING_RULES_FOR_DEVICE
