// Estimates, before a run starts, whether its evaluations send more than its method does.
#ifndef EXPERIMENTS_PLAN_EVALUATION_TRAFFIC_H_
#define EXPERIMENTS_PLAN_EVALUATION_TRAFFIC_H_

#include <cstdint>
#include <string>

#include "core/layout.h"
#include "experiments/plan/mixing_plan.h"

namespace starling {

// Returns a note for the user if they do, and otherwise "". `layout` is that of a worker's model.
// Nothing is said of less than 0.1 MB, or where the number of mixings depends on the clock.
std::string NoteOnEvaluationTraffic(const MixingPlan& plan, const Layout& layout,
                                    int64_t eval_every_steps);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_EVALUATION_TRAFFIC_H_
