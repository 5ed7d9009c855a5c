// How long a step of one plan takes on one cluster, and the file that keeps this beside a run.
#ifndef EXPERIMENTS_PREDICTION_STEP_PREDICTION_H_
#define EXPERIMENTS_PREDICTION_STEP_PREDICTION_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/cluster.h"
#include "cluster/runtime_model.h"
#include "core/layout.h"
#include "experiments/plan/plan.h"
#include "experiments/prediction/predict.h"

namespace starling {

// Returns the sizes of the buckets of a plan's model, in MB. With stages they are those of the
// first one, scaled to the size of the whole model.
std::vector<double> BucketsOf(const Plan& plan);

// Says in `input` what the stages of the plan's pipeline are, if it has one. With `time_only` they
// are those that its backend exchanges in place of the model's.
absl::Status TakeStages(const Plan& plan, bool time_only, PredictionInput* input);

// Gives a profile buckets of these sizes. If it has as many already, they keep their shares of the
// backward pass. Otherwise each bucket's share is by its size, and a line in `notes` says so if the
// profile had buckets.
void SetBuckets(const std::vector<double>& mb, ModelProfile* model,
                std::vector<std::string>* notes);

// What a step time depends on beside the plan: the cluster, and the profile of a model that has the
// plan's buckets.
struct PredictionSetting {
  ClusterSpec cluster;
  ModelProfile model;
  std::optional<Layout> layout;  // what is exchanged in place of the plan's (comm/simulation.h)
  bool time_only = false;
};

// Returns what the plan's backend simulates, or nothing if its time is real.
absl::StatusOr<std::optional<PredictionSetting>> SimulatedSetting(const Plan& plan);

// Predicts the step time of the plan's algorithm over its topology, or that of its pipeline
// (placements/pipeline_prediction.h). What `setting` leaves open gets its default. Returns
// INVALID_ARGUMENT if the algorithm solves for layers, because no profile says how long that takes.
absl::StatusOr<StepPrediction> PredictStep(const Plan& plan, PredictionSetting setting);

// Returns the contents of a run's prediction.json:
// {"cluster": .., "step_ms": {"mean": .., "low": .., "high": .., "p99": ..}, "regime": ..}.
// If there are notes, "notes" lists them.
std::string StepPredictionJson(absl::string_view cluster, const StepPrediction& prediction,
                               const std::vector<std::string>& notes = {});

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_STEP_PREDICTION_H_
