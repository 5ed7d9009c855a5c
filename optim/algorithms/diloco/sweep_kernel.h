// The elementwise steps of outer_vectors.cc, each fused into one loop on the host's vector unit.
// They round as the separate operations of core/ops do.
#ifndef OPTIM_ALGORITHMS_DILOCO_SWEEP_KERNEL_H_
#define OPTIM_ALGORITHMS_DILOCO_SWEEP_KERNEL_H_

#include "core/buffer.h"
#include "optim/algorithms/diloco/sweep_plan.h"

namespace starling {

// Equally long parts of the vectors, in F32 or F64.
struct SweptVectors {
  Buffer x;
  Buffer start;
  Buffer anchor;
};

// start <- d = scale (start - x). Returns d.d, and unless `momentum` is empty the other dots too.
ProgressDots FusedProgress(const SweptVectors& vectors, double scale, Buffer momentum);

// d <- start, and x, start <- anchor - own_share d.
void FusedRestart(const SweptVectors& vectors, double own_share, Buffer d);

// Does both, and returns d.d.
double FusedProgressAndRestart(const SweptVectors& vectors, double scale, double own_share,
                               Buffer d);

// x <- anchor - (start - x), and start <- anchor.
void FusedApplyMean(const SweptVectors& vectors);

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_SWEEP_KERNEL_H_
