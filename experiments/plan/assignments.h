// Applies "path=value" to an experiment, as --set, arms and the axes of sweeps do.
#ifndef EXPERIMENTS_PLAN_ASSIGNMENTS_H_
#define EXPERIMENTS_PLAN_ASSIGNMENTS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// SetField, which also takes the arguments of a part in Python as fields. `surprises`, unless null,
// gets those of the new `notes` that a sweep shows unasked.
absl::Status SetExperimentField(Experiment* config, absl::string_view assignment,
                                std::vector<std::string>* notes,
                                std::vector<std::string>* surprises = nullptr);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_ASSIGNMENTS_H_
