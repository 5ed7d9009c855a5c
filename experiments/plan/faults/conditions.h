// The block `conditions` of a config: client sampling, lost messages and Byzantine workers.
#ifndef EXPERIMENTS_PLAN_FAULTS_CONDITIONS_H_
#define EXPERIMENTS_PLAN_FAULTS_CONDITIONS_H_

#include <string>
#include <vector>

#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/condition_options.h"

namespace starling {

// These take a config whose defaults are filled in.
void CheckConditions(const Experiment& config, std::vector<Problem>* problems);
bool SamplesWorkers(const Experiment& config);
bool ForgesMessages(const Experiment& config);
bool FlipsLabels(const Experiment& config);

// Of a config without problems. The attackers of a smaller count are among those of a larger one.
ConditionOptions ConditionOptionsOf(const Experiment& config);

// Returns a line for each condition, with the ranks of the attackers.
std::string ConditionsText(const Experiment& config);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_FAULTS_CONDITIONS_H_
