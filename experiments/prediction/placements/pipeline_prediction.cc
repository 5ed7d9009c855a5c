#include "experiments/prediction/placements/pipeline_prediction.h"

#include <utility>

#include "cluster/cluster.h"
#include "cluster/pipeline/worker_links.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<PlacementCosts> PipelineCosts(const PredictionInput& input) {
  ASSIGN_OR_RETURN(WorkerLinks links, WorkerLinks::Create(input.cluster, input.workers));
  const double stage_gb = ModelMb(input.model) / 1e3 / input.config.pipeline().stages();
  return PlacementCosts(std::move(links), stage_gb, input.model.activation_mb() / 1e3);
}

StageWork PipelineWorkOf(const PredictionInput& input) {
  const int stages = input.config.pipeline().stages();
  const double seconds = ComputeMs(input.model, input.workers / stages) / 1e3 / stages;
  StageWork work;
  work.forward_first = input.config.pipeline().schedule() == Pipeline::GPIPE;
  work.parts = input.config.train().micro_batches();
  work.forward_seconds = seconds * input.model.forward_share();
  work.backward_seconds = seconds - work.forward_seconds;
  return work;
}

absl::StatusOr<StepPrediction> PredictPipeline(const PredictionInput& input,
                                               const Replicas& replicas) {
  ASSIGN_OR_RETURN(const PlacementCosts costs, PipelineCosts(input));
  const StageWork work = PipelineWorkOf(input);
  StepTime time = StepTimeOf(replicas, costs, input.cluster, work);
  time.data_parallel /= input.mixing_interval.value_or(1);  // in most steps nobody mixes
  StepPrediction step;
  step.mean_ms = step.p50_ms = step.p99_ms = step.low_ms = step.high_ms = 1e3 * time.total();
  step.compute_ms = 1e3 * (work.forward_seconds + work.backward_seconds);
  step.communication_ms = 1e3 * time.data_parallel;
  step.exposed_ms = step.mean_ms - step.compute_ms;
  if (step.exposed_ms > 0.05 * step.compute_ms) step.regime = Regime::kCommunicationBound;
  return step;
}

}  // namespace starling
