// Predicts how long a step takes if the config cuts the model into stages.
#ifndef EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_
#define EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_

#include "absl/status/statusor.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"
#include "cluster/pipeline/step_time.h"
#include "cluster/runtime_model.h"
#include "experiments/prediction/predict.h"

namespace starling {

// Returns the costs of placements for the whole model `input.model`. FAILED_PRECONDITION if the
// cluster has too few machines.
absl::StatusOr<PlacementCosts> PipelineCosts(const PredictionInput& input);

// Returns what every worker computes in a step, with the schedule of the config.
StageWork PipelineWorkOf(const PredictionInput& input);

// Predicts the time of a step (cluster/pipeline/step_time.h). Whatever the algorithm, the workers
// of each stage are taken to sum whole gradients at the end of the step.
absl::StatusOr<StepPrediction> PredictPipeline(const PredictionInput& input,
                                               const Replicas& replicas);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_
