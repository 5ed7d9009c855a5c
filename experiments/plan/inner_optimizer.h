// Tells an algorithm about its inner optimizer, for `starling train` and for a user's loop alike.
#ifndef EXPERIMENTS_PLAN_INNER_OPTIMIZER_H_
#define EXPERIMENTS_PLAN_INNER_OPTIMIZER_H_

#include "experiments/plan/experiment.pb.h"
#include "optim/algorithm.h"
#include "optim/overlap_control.h"

namespace starling {

// Whether the config's optimizer counts as SGD for OverlapControl.
inline bool UsesSgd(const Experiment& config) { return config.optimizer().name() == "sgd"; }

// Tells an algorithm that depends on it which kind of inner optimizer it has.
inline void DescribeInnerOptimizer(bool is_sgd, Algorithm* algorithm) {
  auto* const overlapped = dynamic_cast<OverlapControl*>(algorithm);
  if (overlapped != nullptr) overlapped->SetInnerIsSgd(is_sgd);
}

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_INNER_OPTIMIZER_H_
