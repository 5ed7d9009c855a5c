#include "experiments/prediction/placements/pipeline_prediction.h"

#include <vector>

#include "cluster/cluster.h"
#include "cluster/pipeline/step_time.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/pipeline/activation_type.h"
#include "experiments/plan/pipeline/placing.h"
#include "experiments/plan/pipeline/stages.h"
#include "experiments/plan/simulated_parts.h"
#include "experiments/prediction/turns.h"
#include "topology/analysis/analysis.h"

namespace starling {
namespace {

// Fills in what no plan has said, from the profile and the config.
absl::Status CutProfile(PredictionInput* input) {
  const int stages = StagesOf(input->config);
  input->examples = WorkOf(input->config).parts;
  input->steps = input->config.train().max_steps();
  for (int stage = 0; stage < stages; ++stage) {
    input->stages.push_back(
        StageLayout(input->model, Layout(), stage, stages, DType::kF32, input->examples));
    if (stage + 1 < stages && input->stages.back().outputs == 0 &&
        !input->model.has_activation_mb()) {
      return absl::InvalidArgumentError(
          "nothing says how much a stage hands to the next one; say activation_mb in the profile "
          "of the model, and --model=FILE");
    }
  }
  return absl::OkStatus();
}

// Returns the work of a stage, each of whose elements counts as `mb`. It uses input->layout for the
// tensors of one bucket after the other.
StageWork WorkOfStage(int stage, const AlgorithmFacts& facts, DType type, double mb,
                      PredictionInput* input) {
  const ModelProfile& model = input->model;
  const Layout& layout = input->stages[stage];
  const double ms = ComputeMs(model, ReplicasOf(input->config)) *
                    StageOfProfile(model, stage, StagesOf(input->config)).share;
  StageWork work;
  work.forward_ms = ms * model.forward_share();
  work.activation_mb = static_cast<double>(layout.outputs * input->examples) * mb *
                       SizeOf(ActivationType(input->config, type)) / SizeOf(type);
  auto tensor = layout.tensors.begin();
  for (const Range& range : layout.buckets) {
    input->layout = Layout();
    input->layout.size = range.count;
    for (; tensor != layout.tensors.end() && tensor->offset < range.offset + range.count;
         ++tensor) {
      input->layout.tensors.push_back(*tensor);
      if (tensor->stages.empty()) continue;
      work.tied.push_back(
          {tensor->number, tensor->stages, static_cast<double>(tensor->count) * mb});
    }
    const auto count = static_cast<double>(range.count);
    work.buckets.push_back({(ms - work.forward_ms) * count / static_cast<double>(layout.size),
                            model.update_ms() * count / static_cast<double>(layout.whole_size),
                            count * mb * ExchangePlanOf(facts, *input).bytes_factor,
                            /*is_tied=*/!work.tied.empty()});
  }
  ExchangePlan plan;
  FindTurns(input->config.algorithm(), input->config, input->compressor.get(), layout, &plan);
  work.turns = plan.turns;
  for (std::vector<double>& turn : work.turns) {
    for (size_t b = 0; b < turn.size(); ++b) {
      turn[b] *= static_cast<double>(layout.buckets[b].count) * mb;
    }
  }
  return work;
}

PipelineRun::Clipping ClippingOf(const PredictionInput& input) {
  const Train& train = input.config.train();
  if (input.time_only || train.grad_clip_norm() <= 0 || train.grad_clip_per() == Train::BUCKET) {
    return PipelineRun::Clipping::kNone;
  }
  return train.grad_clip_per() == Train::MEAN ? PipelineRun::Clipping::kMeanGradient
                                              : PipelineRun::Clipping::kOwnGradient;
}

}  // namespace

absl::StatusOr<DescribedPipeline> DescribePipeline(const PredictionInput& input) {
  const Experiment& config = input.config;
  const int stages = StagesOf(config);
  RETURN_IF_ERROR(CheckWorkersFit(input.cluster, input.workers));
  RETURN_IF_ERROR(CheckLayersSuffice(input.model, stages));
  PredictionInput cut = input;
  if (cut.stages.empty()) RETURN_IF_ERROR(CutProfile(&cut));
  ASSIGN_OR_RETURN(const AlgorithmFacts facts, FactsOf(config.algorithm()));
  const DType type = config.train().dtype() == Train::F64 ? DType::kF64 : DType::kF32;
  const double element_mb = ModelMb(input.model) / static_cast<double>(cut.stages[0].whole_size);

  DescribedPipeline described;
  PipelineRun& run = described.run;
  for (int stage = 0; stage < stages; ++stage) {
    run.stages.push_back(WorkOfStage(stage, facts, type, element_mb, &cut));
  }
  run.work = WorkOf(config);
  run.clipping = ClippingOf(input);
  run.exchange = ExchangePlanOf(facts, cut);
  // A config that is not planned may lack its topology. All replicas are one group then.
  if (facts.needs_topology && !config.topology().name().empty()) {
    const auto topology =
        Registry<Topology>::Global().Create(config.topology(), TopologyContextOf(config));
    if (!topology.ok()) return OfReplicas(config, topology.status());
    run.rounds = PeriodOf(**topology);
  }
  run.mixes_first = config.mixing().at_interval_start();
  run.steps = cut.steps;
  run.seed = config.seed();

  Placement::Context& context = described.context;
  context.cluster = &input.cluster;
  context.workers = input.workers;
  context.stages = stages;
  context.stage_gb = ModelMb(input.model) / 1e3 / stages;
  context.activation_gb =
      static_cast<double>(cut.stages[0].outputs * cut.examples) * element_mb / 1e3;
  context.seed = config.seed();
  RETURN_IF_ERROR(CountStageTraffic(config, cut.stages[0], type, cut.examples,
                                    1e6 * element_mb / SizeOf(type), &context));
  return described;
}

absl::StatusOr<StepPrediction> PredictPipeline(const PredictionInput& input,
                                               const Replicas& replicas) {
  ASSIGN_OR_RETURN(const DescribedPipeline described, DescribePipeline(input));
  const PipelineRun& run = described.run;
  StepPrediction step;
  step.mean_ms = MeanStepMs(run, replicas, input.cluster);
  step.p50_ms = step.p99_ms = step.low_ms = step.high_ms = step.mean_ms;
  step.compute_ms = (ComputeMs(input.model, ReplicasOf(input.config)) + input.model.update_ms()) /
                    run.work.stages;
  step.exposed_ms = step.mean_ms - step.compute_ms;
  if (step.exposed_ms > 0.05 * step.compute_ms) step.regime = Regime::kCommunicationBound;
  return step;
}

}  // namespace starling
