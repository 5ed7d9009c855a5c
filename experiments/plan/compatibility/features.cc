#include "experiments/plan/compatibility/features.h"

#include <algorithm>
#include <iterator>

#include "cluster/simulation_facts.h"
#include "core/config/worker_placeholder.h"
#include "experiments/plan/faults/conditions.h"
#include "optim/demands.h"

namespace starling {
namespace {

using F = Feature;
using S = const RunSetup&;
constexpr auto kOption = FeatureInfo::Kind::kOption;
constexpr auto kTrait = FeatureInfo::Kind::kTrait;
constexpr auto kAlgorithm = FeatureInfo::Kind::kAlgorithmTrait;

bool HasStages(S s) { return s.config.pipeline().stages() > 1; }

bool LosesMessages(S s) { return s.config.conditions().message_loss() > 0; }

bool HasRank0Leaving(S s) {
  const auto& leaves = s.config.faults().leave();
  return std::any_of(leaves.begin(), leaves.end(), [](const Faults::Leave& leave) {
    return leave.has_worker() && leave.worker() == 0;
  });
}

template <Train::ClipPer kPer>
bool Clips(S s) {
  const Train& train = s.config.train();
  return train.grad_clip_norm() > 0 && train.grad_clip_per() == kPer;
}

template <AlgorithmDemand kDemand>
bool AlgorithmRefuses(S s) {
  return !WhyRefused(kDemand, s.algorithm).empty();
}

constexpr FeatureInfo kFeatures[] = {
    {F::kGpu, kOption, "GPU", [](S s) { return s.backend.on_gpu; }},
    {F::kOrderedBackend, kOption, "backend nccl", [](S s) { return s.backend.ordered; }},
    {F::kTimeOnly, kOption, "time-only simulation", [](S s) { return s.time_only; }},
    {F::kStages, kOption, "pipeline.stages", HasStages},
    {F::kUnequalReplicas, kOption, "unequal pipeline replicas",
     [](S s) { return s.unequal_replicas; }, F::kStages},
    {F::kTiedStages, kOption, "tied weights across stages", [](S s) { return s.tied != nullptr; },
     F::kStages},
    {F::kGpipe, kOption, "pipeline.schedule GPIPE",
     [](S s) { return HasStages(s) && s.config.pipeline().schedule() == Pipeline::GPIPE; },
     F::kStages},
    {F::kDelayedUpdates, kOption, "pipeline.flush_every_steps",
     [](S s) { return HasStages(s) && s.config.pipeline().flush_every_steps() > 1; }, F::kStages},
    {F::kMinWorkers, kOption, "min_workers", [](S s) { return s.config.has_min_workers(); }},
    {F::kFewerWorkers, kOption, "min_workers below workers",
     [](S s) { return s.config.has_min_workers() && s.config.min_workers() < s.config.workers(); },
     F::kMinWorkers},
    {F::kLeave, kOption, "faults.leave", [](S s) { return s.config.faults().leave_size() > 0; }},
    {F::kRank0Leaves, kOption, "faults.leave of worker 0", HasRank0Leaving, F::kLeave},
    {F::kSlowLink, kOption, "faults.slow_link",
     [](S s) { return s.config.faults().slow_link_size() > 0; }},
    {F::kSyncSeconds, kOption, "train.sync_seconds",
     [](S s) { return s.config.train().has_sync_seconds(); }},
    {F::kEverySteps, kOption, "mixing.every_steps",
     [](S s) { return s.config.mixing().every_steps() != 1; }},
    {F::kQsr, kOption, "mixing.qsr_alpha", [](S s) { return s.config.mixing().qsr_alpha() != 0; }},
    {F::kCompressor, kOption, "mixing.compressor",
     [](S s) { return s.config.mixing().has_compressor(); }},
    {F::kPrecision, kOption, "mixing.precision",
     [](S s) { return s.config.mixing().precision() != Mixing::SAME; }},
    {F::kStaleness, kOption, "mixing.staleness",
     [](S s) { return s.config.mixing().staleness() != 0; }},
    {F::kRounds, kOption, "mixing.rounds", [](S s) { return s.config.mixing().rounds() > 1; }},
    {F::kContinueFromAverage, kOption, "train.continue_from_average",
     [](S s) { return s.config.train().continue_from_average(); }},
    {F::kAutocastF16, kOption, "train.autocast F16",
     [](S s) { return s.config.train().autocast() == Train::F16; }},
    {F::kClipPerBucket, kOption, "train.grad_clip_per BUCKET", Clips<Train::BUCKET>},
    {F::kClipMean, kOption, "train.grad_clip_per MEAN", Clips<Train::MEAN>},
    {F::kWholeGraph, kOption, "partition whole_graph", [](S s) { return s.whole_graph; }},
    {F::kStatefulOptimizer, kOption, "optimizers other than plain sgd",
     [](S s) { return !s.plain_optimizer; }},
    {F::kParamGroups, kOption, "param_group", [](S s) { return s.config.param_group_size() > 0; }},
    {F::kPrivateData, kOption, "{worker} in the dataset",
     [](S s) { return HasWorkerPlaceholder(s.config.dataset()); }},
    {F::kStackedPasses, kOption, "train.workers_per_pass",
     [](S s) { return s.config.train().workers_per_pass() > 1; }},
    {F::kMessageConditions, kOption, "conditions other than LABEL_FLIP",
     [](S s) { return SamplesWorkers(s.config) || LosesMessages(s) || ForgesMessages(s.config); }},
    {F::kSampling, kOption, "conditions.sampled_workers",
     [](S s) { return SamplesWorkers(s.config); }, F::kMessageConditions},
    {F::kMessageLoss, kOption, "conditions.message_loss", LosesMessages, F::kMessageConditions},
    {F::kForgedMessages, kOption, "attacks on messages",
     [](S s) { return ForgesMessages(s.config); }, F::kMessageConditions},
    {F::kLabelFlip, kOption, "conditions.attack LABEL_FLIP",
     [](S s) { return FlipsLabels(s.config); }},
    {F::kLocalParameters, kOption, "local_parameters",
     [](S s) { return s.config.local_parameters_size() > 0; }},

    {F::kRank0Writes, kTrait, "backends mpi and nccl",
     [](S s) { return s.backend.writes_at_rank_0; }},
    {F::kRealNetwork, kTrait, "backends other than sim", [](S s) { return !s.backend.simulated; }},
    {F::kOwnProcesses, kTrait, "backends mpi, tcp and nccl",
     [](S s) { return s.backend.writes_at_rank_0 || s.backend.fault_tolerant; }},
    {F::kUnevenExamples, kTrait, "examples of different sizes",
     [](S s) { return s.uneven_examples; }},
    {F::kUnevenTargets, kTrait, "labels of -100", [](S s) { return s.uneven_targets; }},
    {F::kBatchNorm, kTrait, "batch norm", [](S s) { return s.batch_norm; }},
    {F::kHostOnlyModel, kTrait, "CPU-only models (paced, quadratic)",
     [](S s) { return s.host_only_model; }},
    {F::kHostOnlyOptimizer, kTrait, "CPU-only optimizers",
     [](S s) { return s.host_only_optimizer; }},
    {F::kOtherPartition, kTrait, "partitions by label or of graphs",
     [](S s) {
       const std::string& name = s.config.partition().name();
       return name != "iid" && name != "natural";
     }},

    {F::kFixedMembers, kAlgorithm, "needs all workers",
     AlgorithmRefuses<AlgorithmDemand::kMembership>},
    {F::kSolvesLayers, kAlgorithm, "solves for layers",
     [](S s) { return s.algorithm.solves_layers; }},
    {F::kDealsUnits, kAlgorithm, "trains subnetworks", [](S s) { return s.algorithm.deals_units; }},
    {F::kNeverWaits, kAlgorithm, "is asynchronous", [](S s) { return s.algorithm.never_waits; },
     F::kSyncSeconds},
    {F::kLockstepOnly, kAlgorithm, "needs equal step counts",
     [](S s) { return !s.algorithm.own_pace; }},
    {F::kNoStaleness, kAlgorithm, "mixes no stale values",
     AlgorithmRefuses<AlgorithmDemand::kStaleness>},
    {F::kNoCompressor, kAlgorithm, "cannot compress",
     AlgorithmRefuses<AlgorithmDemand::kCompressor>},
    {F::kNoRounds, kAlgorithm, "mixes once per step", AlgorithmRefuses<AlgorithmDemand::kRounds>},
    {F::kNoNewParameters, kAlgorithm, "keeps its own parameters",
     [](S s) { return !s.algorithm.takes_new_parameters; }},
    {F::kNoMeanGradient, kAlgorithm, "forms no mean gradient",
     [](S s) { return !s.algorithm.takes_mean_clipping; }},
    {F::kOwnLocalRule, kAlgorithm, "has its own update rule",
     [](S s) { return s.algorithm.own_local_rule; }},
    {F::kStaticWeights, kAlgorithm, "needs a static mixing matrix",
     [](S s) { return s.has_topology && s.algorithm.needs_static; }},
    {F::kHostOnlyAlgorithm, kAlgorithm, "is CPU-only",
     [](S s) { return s.algorithm.host_only || s.algorithm.solves_layers; }},
    {F::kNeedsSameLayout, kAlgorithm, "needs equal layouts",
     [](S s) { return !s.algorithm.needs_same_layout.empty(); }},
    {F::kOwnMessages, kAlgorithm, "sends no plain vectors",
     [](S s) { return s.algorithm.exchange.bytes != nullptr; }},
    {F::kNoShards, kAlgorithm, "computes over all of a worker's tensors",
     [](S s) {
       const Pipeline& pipeline = s.config.pipeline();
       // Whether a value is in the fragment that is exchanged depends on the other tensors.
       const double share = s.algorithm.exchange.vectors;
       const bool in_own_fragments =
           share > 0 && share < 1 && !s.algorithm.takes_shards.has_value();
       return (!s.algorithm.TakesShards() || in_own_fragments) &&
              (!pipeline.has_keep_tied() || pipeline.keep_tied());
     }},
    {F::kNoParamGroups, kAlgorithm, "bypasses the optimizer",
     [](S s) { return !s.algorithm.TakesParamGroups(); }},
    {F::kNeedsNumbers, kAlgorithm, "computes with the values",
     [](S s) { return s.algorithm.needs_numbers; }},
    {F::kNoConditions, kAlgorithm, "needs every message",
     [](S s) { return !s.algorithm.takes_conditions; }},
    {F::kNoTopology, kAlgorithm, "takes no topology",
     [](S s) { return !s.algorithm.needs_topology; }},
};

constexpr bool FollowsTheEnum() {
  for (size_t i = 0; i < std::size(kFeatures); ++i) {
    if (static_cast<size_t>(kFeatures[i].feature) != i) return false;
  }
  return std::size(kFeatures) == static_cast<size_t>(Feature::kCount);
}
static_assert(FollowsTheEnum());

}  // namespace

RunSetup::RunSetup(const Experiment& config, const AlgorithmFacts& algorithm)
    : config(config), algorithm(algorithm), backend(BackendFactsOf(config.backend())) {
  // A cluster that cannot be read is reported where the job is made ready.
  const auto simulated = SimulationFactsOf(config.backend());
  time_only = simulated.ok() && simulated->has_value() && (*simulated)->time_only;
}

absl::Span<const FeatureInfo> AllFeatures() { return kFeatures; }

const FeatureInfo& InfoOf(Feature feature) { return kFeatures[static_cast<size_t>(feature)]; }

FeatureSet::FeatureSet(const RunSetup& setup) {
  for (const FeatureInfo& info : kFeatures) {
    bits_[static_cast<size_t>(info.feature)] = info.is_on(setup);
  }
}

void FeatureSet::Add(Feature feature) {
  bits_.set(static_cast<size_t>(feature));
  if (const std::optional<Feature> implied = InfoOf(feature).implies) Add(*implied);
}

FeatureSet TraitsOf(const AlgorithmFacts& algorithm) {
  RunSetup setup(Experiment::default_instance(), algorithm);
  setup.has_topology = algorithm.needs_topology;
  FeatureSet traits;
  for (const FeatureInfo& info : kFeatures) {
    if (info.kind == kAlgorithm && info.is_on(setup)) traits.Add(info.feature);
  }
  return traits;
}

}  // namespace starling
