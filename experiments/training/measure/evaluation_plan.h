// What follows from a plan for its evaluations.
#ifndef EXPERIMENTS_TRAINING_MEASURE_EVALUATION_PLAN_H_
#define EXPERIMENTS_TRAINING_MEASURE_EVALUATION_PLAN_H_

#include "experiments/plan/plan.h"
#include "experiments/training/evaluator.h"

namespace starling {

EvaluatorOptions EvaluatorOptionsOf(const Plan& plan);

// Return whether a validation is due before the first step and after the last one, and whether any
// is.
bool ValidatesAtEnds(const Plan& plan);
bool Validates(const Plan& plan);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_EVALUATION_PLAN_H_
