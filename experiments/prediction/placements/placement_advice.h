// Says which worker should have which stage of a pipeline, on a given cluster.
#ifndef EXPERIMENTS_PREDICTION_PLACEMENTS_PLACEMENT_ADVICE_H_
#define EXPERIMENTS_PREDICTION_PLACEMENTS_PLACEMENT_ADVICE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"
#include "experiments/prediction/predict.h"

namespace starling {

struct JudgedPlacement {
  std::string name;
  Replicas replicas;
  PlacementCost cost;
  double one_f_one_b_ms = 0, gpipe_ms = 0;  // of a step, by schedule
};

struct PlacementAdvice {
  std::vector<JudgedPlacement> judged;  // the fastest first, with the schedule of the config
  std::vector<std::string> left_out;    // lines that say which placements do not fit, and why
};

// Judges every registered placement for the stages of the config's pipeline. The one that the
// config names is taken as it configures it, and the others with their defaults. Errors include
// those of DescribePipeline.
absl::StatusOr<PlacementAdvice> AdvisePlacements(const PredictionInput& input);

// Returns the advice for people, in lines of at most 80 columns.
std::string PlacementAdviceText(const PredictionInput& input, const PlacementAdvice& advice);

// Returns the advice for programs:
// [{"placement":..,"cost_seconds":..,"one_f_one_b_ms":..,"gpipe_ms":..,"replicas":[[..],..]}]
std::string PlacementAdviceJson(const PlacementAdvice& advice);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_PLACEMENTS_PLACEMENT_ADVICE_H_
