#include "experiments/prediction/step_prediction.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/simulation_facts.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/plan/pipeline/stages.h"
#include "experiments/plan/simulated_parts.h"
#include "experiments/prediction/placements/pipeline_prediction.h"
#include "experiments/prediction/predict.h"
#include "experiments/prediction/turns.h"

namespace starling {

std::vector<double> BucketsOf(const Plan& plan) {
  std::vector<double> mb;
  // Of a model in stages the plan has the buckets of the first one, and the size of all.
  const double whole = StagesOf(plan.config) == 1 ? 1
                                                  : static_cast<double>(plan.layout.whole_size) /
                                                        static_cast<double>(plan.layout.size);
  for (const Range& bucket : plan.layout.buckets) {
    mb.push_back(static_cast<double>(bucket.count * SizeOf(plan.dtype)) / 1e6 * whole);
  }
  return mb;
}

absl::Status TakeStages(const Plan& plan, bool time_only, PredictionInput* input) {
  const int stages = StagesOf(plan.config);
  input->time_only = time_only;
  if (stages == 1) return absl::OkStatus();
  input->examples = plan.batches.local_examples;
  input->steps = plan.steps;
  if (!time_only) {
    ASSIGN_OR_RETURN(input->stages, StageLayoutsOf(plan));
    return absl::OkStatus();
  }
  for (int stage = 0; stage < stages; ++stage) {
    input->stages.push_back(
        StageLayout(plan.simulated_model, plan.layout, stage, stages, plan.dtype, input->examples));
  }
  return absl::OkStatus();
}

void SetBuckets(const std::vector<double>& mb, ModelProfile* model,
                std::vector<std::string>* notes) {
  if (static_cast<int>(mb.size()) == model->bucket_size()) {
    for (int b = 0; b < model->bucket_size(); ++b) model->mutable_bucket(b)->set_mb(mb[b]);
    return;
  }
  if (model->bucket_size() > 0) {
    notes->push_back("buckets differ from the profile's: their backward passes are taken by size");
  }
  model->clear_bucket();
  for (const double size : mb) model->add_bucket()->set_mb(size);
}

absl::StatusOr<std::optional<PredictionSetting>> SimulatedSetting(const Plan& plan) {
  ASSIGN_OR_RETURN(auto facts, SimulationFactsOf(plan.config.backend()));
  if (!facts) return std::nullopt;
  PredictionSetting setting{std::move(facts->cluster), std::move(facts->model), std::nullopt,
                            facts->time_only};
  if (!facts->time_only || setting.model.bucket().empty()) {
    // The notes are left out, because the simulation divides the backward pass in the same way.
    std::vector<std::string> notes;
    SetBuckets(BucketsOf(plan), &setting.model, &notes);
  } else {
    setting.layout = LayoutOf(setting.model);
  }
  if (StagesOf(plan.config) > 1 && facts->batch_per_worker) {
    setting.model.set_fixed_ms(ComputeMs(setting.model, plan.config.workers()));
    setting.model.clear_scaled_ms();
  }
  const double own_bytes = 1e6 * ModelMb(setting.model);
  if (facts->model_bytes > 0 && own_bytes > 0) {
    const double scale = facts->model_bytes / own_bytes;
    for (BucketProfile& bucket : *setting.model.mutable_bucket())
      bucket.set_mb(bucket.mb() * scale);
  }
  return setting;
}

absl::StatusOr<StepPrediction> PredictStep(const Plan& plan, PredictionSetting setting) {
  if (plan.facts.solves_layers) {
    return absl::InvalidArgumentError(
        absl::StrCat("algorithm \"", plan.config.algorithm().name(),
                     "\": its steps solve for layers, and no profile says how long that takes"));
  }
  if (plan.facts.deals_units) {
    return absl::InvalidArgumentError(
        absl::StrCat("algorithm \"", plan.config.algorithm().name(),
                     "\": each worker trains a thinner model than the one that is profiled"));
  }
  PredictionInput input;
  input.cluster = std::move(setting.cluster);
  input.model = std::move(setting.model);
  input.workers = plan.config.workers();
  input.config = plan.config;
  input.cluster.set_workers_per_node(plan.config.workers_per_node());
  RETURN_IF_ERROR(CompleteModelProfile(&input.model));
  RETURN_IF_ERROR(CompleteCluster(&input.cluster));
  input.mixing_interval = plan.mixing_steps.mean_interval();
  if (!plan.rooms.empty()) {
    return absl::InvalidArgumentError(
        "predictions know replicas only that have the same stages; without pipeline.replicas and "
        "placement \"ravnest\" they have");
  }
  input.layout = setting.layout.value_or(plan.layout);
  input.compressor = {std::shared_ptr<void>(), plan.compressor.get()};  // stays the plan's
  RETURN_IF_ERROR(TakeStages(plan, setting.time_only, &input));
  if (StagesOf(plan.config) > 1) return PredictPipeline(input, plan.replicas);
  ASSIGN_OR_RETURN(const RuntimeModel runtime,
                   RuntimeModel::Create(input.cluster, input.model, input.workers,
                                        OptionsFor(input.workers, plan.config.seed())));
  ExchangePlan exchange = ExchangePlanOf(plan.facts, input);
  FindTurns(plan.config.algorithm(), plan.config, plan.compressor.get(), input.layout, &exchange);
  return runtime.Predict(exchange, plan.topology.get());
}

std::string StepPredictionJson(absl::string_view cluster, const StepPrediction& prediction,
                               const std::vector<std::string>& notes) {
  Json json = {{"cluster", std::string(cluster)},
               {"step_ms",
                {{"mean", prediction.mean_ms},
                 {"low", prediction.low_ms},
                 {"high", prediction.high_ms},
                 {"p99", prediction.p99_ms}}},
               {"regime", RegimeName(prediction.regime)}};
  if (!notes.empty()) json["notes"] = notes;
  return JsonText(json, 2) + "\n";
}

}  // namespace starling
