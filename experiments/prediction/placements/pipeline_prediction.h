// Predicts how long a step takes if the config cuts the model into stages.
#ifndef EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_
#define EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_

#include "absl/status/statusor.h"
#include "cluster/pipeline/pipeline_run.h"
#include "cluster/pipeline/placement.h"
#include "cluster/runtime_model.h"
#include "experiments/prediction/predict.h"

namespace starling {

struct DescribedPipeline {
  PipelineRun run;
  Placement::Context context;  // as a run tells its placement; it points to input.cluster
};

// Returns the run that the config describes: its stages, flushes, algorithm, topology and mixing.
// `input.model` is the whole model. FAILED_PRECONDITION if the cluster has too few machines, and
// INVALID_ARGUMENT if nothing says what stages hand on.
absl::StatusOr<DescribedPipeline> DescribePipeline(const PredictionInput& input);

// Predicts the time of a step of that run (cluster/pipeline/step_time.h).
absl::StatusOr<StepPrediction> PredictPipeline(const PredictionInput& input,
                                               const Replicas& replicas);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_PLACEMENTS_PIPELINE_PREDICTION_H_
