// Plans which parameters stay local, and on which examples each worker is scored.
#ifndef EXPERIMENTS_PLAN_PERSONALIZATION_H_
#define EXPERIMENTS_PLAN_PERSONALIZATION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/config/problem.h"
#include "core/layout.h"
#include "data/dataset.h"
#include "data/own_examples.h"
#include "data/partition.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

struct Personalization {
  std::vector<std::string> local;  // local_parameters

  // Empty unless workers are evaluated on their own data. Private data need no dealing.
  DealtExamples validation, test;
};

// Checks local_parameters against the model, and adds to `notes` what it has decided.
absl::StatusOr<Personalization> PlanPersonalization(const Experiment& config, const Layout& layout,
                                                    const Dataset& dataset,
                                                    const Assignment& assignment,
                                                    const TextLocations& locations,
                                                    std::vector<std::string>* notes);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_PERSONALIZATION_H_
