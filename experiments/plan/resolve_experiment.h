// Completes and checks the config that a user wrote.
#ifndef EXPERIMENTS_PLAN_RESOLVE_EXPERIMENT_H_
#define EXPERIMENTS_PLAN_RESOLVE_EXPERIMENT_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Fills in every field that `config` leaves open, in the configs of its plug-ins too. Settings that
// have no effect are cleared, and a line in `notes` says so for each, and what else the user should
// know before the run. INVALID_ARGUMENT lists every
// problem on a line of its own, with the place where `locations` says that its value was written.
absl::Status ResolveExperiment(const TextLocations& locations, Experiment* config,
                               std::vector<std::string>* notes);

// The same for a caller that brings its own model, data and communicator. The config needs no model
// and no dataset, and its backend need not be a plug-in: its declared facts count
// (backend_facts.h).
absl::Status ResolveMethod(const TextLocations& locations, Experiment* config,
                           std::vector<std::string>* notes);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_RESOLVE_EXPERIMENT_H_
