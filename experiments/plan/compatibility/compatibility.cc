#include "experiments/plan/compatibility/compatibility.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "core/python/part_names.h"
#include "optim/demands.h"

namespace starling {
namespace {

using F = Feature;
using S = const RunSetup&;

// Returns a problem of `field` whose message begins with that field.
template <typename... Words>
Problem Of(const std::string& field, const Words&... words) {
  return {field, absl::StrCat(field, words...)};
}

std::string Named(absl::string_view kind, const PluginRef& plugin) {
  return absl::StrCat(kind, " \"", ShownName(plugin), "\"");
}
std::string TheAlgorithm(S s) { return Named("algorithm", s.config.algorithm()); }
std::string AlgorithmAndCause(AlgorithmDemand demand, S s) {
  return absl::StrCat(TheAlgorithm(s), " ", WhyRefused(demand, s.algorithm));
}
std::string TheBackend(S s) { return Named("backend", s.config.backend()); }
int Stages(S s) { return s.config.pipeline().stages(); }
std::string WithStages(S s) { return absl::StrCat(" with pipeline.stages ", Stages(s), " "); }

// Says how to train on the CPU instead.
std::string WayToCpu(S s) {
  if (!s.backend.way_to_cpu.empty()) return std::string(s.backend.way_to_cpu);
  return s.backend.gpu_field.empty()
             ? "use \"threads\", \"mpi\" or \"tcp\""
             : absl::StrCat("leave out the backend's field \"", s.backend.gpu_field, "\"");
}

Problem CpuOnly(S s, const char* kind, const PluginRef& plugin) {
  return Of(kind, " \"", ShownName(plugin), "\" runs on the CPU only, and ", TheBackend(s),
            " trains on a GPU; take another ", kind, ", or ", WayToCpu(s));
}

Problem NeedsNumbers(S s) {
  return Of("backend", ": \"", s.config.backend().name(),
            "\" as configured computes nothing but time, and ", TheAlgorithm(s),
            " needs numbers to ",
            s.algorithm.solves_layers ? "solve for layers"
            : s.algorithm.deals_units ? "deal hidden units"
                                      : "take a step",
            ": use mode NUMERIC");
}

Problem CutsTheModelItself(S s) {
  return Of("pipeline.stages", " is ", Stages(s), "; ", TheAlgorithm(s),
            " cuts the model in a way of its own: it must be 1");
}

Problem NoBatches(S s, absl::string_view why) {
  return CannotBatch(s.config.train().workers_per_pass(), why);
}

Problem NoConditions(absl::string_view why) {
  return Of("conditions", ": ", why, "; leave out one of the two");
}

Problem NeedsStaticWeights(S s) {
  return NoConditions(absl::StrCat("sampling and lost messages change the mixing matrix, and ",
                                   TheAlgorithm(s), " needs one that is equal in all steps"));
}

Problem StagesHaveNoConditions(S) {
  return NoConditions(
      "they apply to workers with whole models, and pipeline.stages cuts the model");
}

Problem NoLabelFlip(S s) {
  return NoConditions(absl::StrCat("scores cannot leave out the Byzantine workers of ",
                                   TheAlgorithm(s), ", which builds one model from all workers"));
}

Problem NotLocal(absl::string_view why) {
  return Of("local_parameters", ": ", why, "; leave out one of the two");
}

Problem NeedsWholeModel(S s) {
  return NotLocal(absl::StrCat(TheAlgorithm(s), " works on the whole model"));
}

Problem ReturnsWithPeersModel(S s) {
  return NotLocal(absl::StrCat("with ", s.config.has_min_workers() ? "min_workers" : "faults.leave",
                               " a worker that returns takes over a peer's parameters, and would "
                               "get the peer's local ones"));
}

Problem ExamplesDiffer(S s) {
  return Of("pipeline.stages", " is ", Stages(s), "; the examples of \"", s.config.dataset().name(),
            "\" differ in size, and stages need examples that are alike");
}

// A tied tensor stays equal in its stages only if nothing else in a stage affects its update.
Problem UntiesWeights(S s, absl::string_view what) {
  return Of("pipeline.stages", " is ", Stages(s), ", and stages ", s.tied->stages.front(), " and ",
            s.tied->stages.back(), " share the tensor \"", s.tied->name, "\", which ", what,
            " would change differently in each; leave it out, or give each stage a tensor of its "
            "own (for \"gpt2\": model.config.tied: false)");
}

Problem NeedsEqualReplicas(S s, absl::string_view what) {
  const Pipeline& pipeline = s.config.pipeline();
  return Of("pipeline.replicas", " is ", pipeline.replicas(), ", and ",
            Named("placement", pipeline.placement()),
            " cuts each replica in a way of its own, which does not go together with ", what,
            "; leave out one of the two");
}

Problem StaleWith(S s, absl::string_view field) {
  return Of("mixing.staleness", " is ", s.config.mixing().staleness(), "; with ", field,
            " it must be 0");
}

Problem Rank0Leaves(S s) {
  int index = 0;
  while (s.config.faults().leave(index).worker() != 0) ++index;
  return Of(absl::StrCat("faults.leave[", index, "].worker"), " is 0, but ", TheBackend(s),
            " writes the run's records beside worker 0: another one must leave, or the backend "
            "must be \"threads\"");
}

// Those with a trait of the algorithm come first (CheckCompatibility).
constexpr Conflict kConflicts[] = {
    {F::kFewerWorkers, F::kFixedMembers,
     [](S s) {
       return Of("min_workers", " is ", s.config.min_workers(), "; ", TheAlgorithm(s),
                 " cannot continue without a worker: it must be ", s.config.workers(),
                 ", so that the run waits until a lost worker is back");
     }},
    {F::kLeave, F::kFixedMembers,
     [](S s) {
       return Of("faults.leave", ": ", AlgorithmAndCause(AlgorithmDemand::kMembership, s),
                 ": there must be no such events");
     }},
    {F::kGpu, F::kHostOnlyAlgorithm,
     [](S s) {
       if (!s.algorithm.solves_layers) return CpuOnly(s, "algorithm", s.config.algorithm());
       return Of("backend", " is \"", s.config.backend().name(), "\", which trains on GPUs; ",
                 TheAlgorithm(s), " solves for layers on the host: ", WayToCpu(s));
     }},
    // There a message counts as received once the GPUs are told to move it, and whoever reads it
    // waits for the other GPU, however much that one still has to compute.
    {F::kOrderedBackend, F::kNeverWaits,
     [](S s) {
       return Of("backend", " is \"", s.config.backend().name(),
                 "\", whose GPUs wait for each other; ", TheAlgorithm(s),
                 " never waits: use \"threads\", \"mpi\", \"tcp\" or \"sim\"");
     }},
    {F::kStages, F::kSolvesLayers, CutsTheModelItself},
    {F::kStages, F::kDealsUnits, CutsTheModelItself},
    {F::kStages, F::kNeverWaits,
     [](S s) {
       return Of("pipeline.stages", " is ", Stages(s), "; the workers of ", TheAlgorithm(s),
                 " do not wait for each other, and stages must: it must be 1");
     }},
    {F::kUnequalReplicas, F::kNeedsSameLayout,
     [](S s) {
       return NeedsEqualReplicas(
           s, absl::StrCat(TheAlgorithm(s), ", because ", s.algorithm.needs_same_layout));
     }},
    {F::kTiedStages, F::kOwnMessages, [](S s) { return UntiesWeights(s, TheAlgorithm(s)); }},
    {F::kTiedStages, F::kNoShards, [](S s) { return UntiesWeights(s, TheAlgorithm(s)); },
     F::kOwnMessages},
    {F::kTimeOnly, F::kSolvesLayers, NeedsNumbers},
    {F::kTimeOnly, F::kDealsUnits, NeedsNumbers},
    {F::kTimeOnly, F::kNeedsNumbers, NeedsNumbers},
    {F::kMessageConditions, F::kNoConditions,
     [](S s) {
       return NoConditions(absl::StrCat(
           TheAlgorithm(s), " as configured needs every worker's messages as they were made"));
     }},
    {F::kSampling, F::kStaticWeights, NeedsStaticWeights, F::kNoConditions},
    {F::kMessageLoss, F::kStaticWeights, NeedsStaticWeights, F::kNoConditions},
    {F::kLabelFlip, F::kSolvesLayers, NoLabelFlip},
    {F::kLabelFlip, F::kDealsUnits, NoLabelFlip},
    {F::kLocalParameters, F::kSolvesLayers, NeedsWholeModel},
    {F::kLocalParameters, F::kDealsUnits, NeedsWholeModel},
    {F::kLocalParameters, F::kNeverWaits, NeedsWholeModel},
    {F::kStaleness, F::kNoStaleness,
     [](S s) {
       return Of("mixing.staleness", " is ", s.config.mixing().staleness(), "; ",
                 AlgorithmAndCause(AlgorithmDemand::kStaleness, s), ": it must be 0");
     }},
    {F::kCompressor, F::kNoCompressor,
     [](S s) {
       return Of("mixing.compressor", ": ", AlgorithmAndCause(AlgorithmDemand::kCompressor, s),
                 "; leave it out");
     }},
    {F::kRounds, F::kNoRounds,
     [](S s) {
       return Of("mixing.rounds", " is ", s.config.mixing().rounds(), "; ",
                 AlgorithmAndCause(AlgorithmDemand::kRounds, s), ": it must be 1");
     }},
    {F::kContinueFromAverage, F::kNoNewParameters,
     [](S s) {
       return Of("train.continue_from_average", " is true; ", TheAlgorithm(s), " ",
                 s.algorithm.equals_mean_gradient
                     ? "keeps the workers equal anyway"
                     : "keeps state that belongs to each worker's own parameters",
                 ": it must be false");
     }},
    // An algorithm that solves for layers drops clipping, with a note.
    {F::kClipMean, F::kNoMeanGradient,
     [](S s) {
       return Of("train.grad_clip_per", " is MEAN; ", TheAlgorithm(s),
                 " forms no mean gradient: use GLOBAL, which clips each worker's own gradient");
     },
     F::kSolvesLayers},
    {F::kSyncSeconds, F::kLockstepOnly,
     [](S s) {
       return Of("train.sync_seconds", " is ", s.config.train().sync_seconds(), "; ",
                 TheAlgorithm(s),
                 " as configured needs the same number of steps of all workers: leave it out (the "
                 "config of a run with ad_psgd has it by default)");
     }},
    {F::kQsr, F::kStaticWeights,
     [](S s) {
       return Of("mixing.qsr_alpha", " is ", s.config.mixing().qsr_alpha(), "; ", TheAlgorithm(s),
                 " needs weights that are equal in all steps: it must be 0");
     }},
    {F::kEverySteps, F::kStaticWeights,
     [](S s) {
       return Of("mixing.every_steps", " is ", s.config.mixing().every_steps(), "; ",
                 TheAlgorithm(s), " needs weights that are equal in all steps: it must be 1");
     }},
    {F::kParamGroups, F::kNoParamGroups,
     [](S s) {
       return Problem{"param_group[0]",
                      absl::StrCat("param_group: ", TheAlgorithm(s),
                                   " updates all parameters by a rule of its own; leave it out")};
     }},
    // An algorithm that solves for layers drops the optimizer, with a note.
    {F::kStatefulOptimizer, F::kOwnLocalRule,
     [](S s) {
       return Of(
           "optimizer", ": ", TheAlgorithm(s),
           " has a local rule of its own and takes no optimizer but \"sgd\" without momentum");
     },
     F::kSolvesLayers},

    {F::kGpu, F::kWholeGraph,
     [](S s) {
       return Problem{
           "partition",
           absl::StrCat("partition.config.whole_graph runs on the CPU only, and ", TheBackend(s),
                        " trains on a GPU; use partition \"iid\", or ", WayToCpu(s))};
     }},
    {F::kGpu, F::kHostOnlyModel, [](S s) { return CpuOnly(s, "model", s.config.model()); }},
    {F::kGpu, F::kHostOnlyOptimizer,
     [](S s) { return CpuOnly(s, "optimizer", s.config.optimizer()); }},

    {F::kStages, F::kSyncSeconds,
     [](S s) {
       return Of("train.sync_seconds", " is ", s.config.train().sync_seconds(), ";", WithStages(s),
                 "workers make the same number of steps: leave it out");
     }},
    {F::kStages, F::kMinWorkers,
     [](S s) {
       return Of(
           "min_workers", " is ", s.config.min_workers(), ";", WithStages(s),
           "no replica can continue without one of its workers: leave it out, and start a run "
           "that has failed again with --resume");
     }},
    {F::kStages, F::kLeave,
     [](S s) { return Of("faults.leave", WithStages(s), "no worker can leave: leave it out"); }},
    {F::kStages, F::kContinueFromAverage,
     [](S s) {
       return Of("train.continue_from_average", " is true;", WithStages(s), "it must be false");
     }},
    {F::kStages, F::kAutocastF16,
     [](S s) {
       return Of("train.autocast", " is F16;", WithStages(s), "it must be NONE or BF16");
     }},
    {F::kStages, F::kWholeGraph, ExamplesDiffer},
    {F::kStages, F::kUnevenExamples, ExamplesDiffer, F::kWholeGraph},
    {F::kGpipe, F::kDelayedUpdates,
     [](S) {
       return Of("pipeline.schedule",
                 " is GPIPE, which ends each batch before the next one begins; with "
                 "pipeline.flush_every_steps it must be ONE_F_ONE_B");
     }},
    {F::kTiedStages, F::kClipPerBucket,
     [](S s) { return UntiesWeights(s, "train.grad_clip_per BUCKET"); }},
    {F::kTiedStages, F::kCompressor, [](S s) { return UntiesWeights(s, "mixing.compressor"); }},
    {F::kUnequalReplicas, F::kCompressor,
     [](S s) { return NeedsEqualReplicas(s, "mixing.compressor"); }},
    {F::kUnequalReplicas, F::kClipPerBucket,
     [](S s) { return NeedsEqualReplicas(s, "train.grad_clip_per BUCKET"); }},
    {F::kUnequalReplicas, F::kClipMean,
     [](S s) { return NeedsEqualReplicas(s, "train.grad_clip_per MEAN"); }},
    {F::kUnequalReplicas, F::kTiedStages,
     [](S s) {
       return NeedsEqualReplicas(s, absl::StrCat("the tensor \"", s.tied->name,
                                                 "\", which several stages share (\"gpt2\" has "
                                                 "none with model.config.tied: false)"));
     }},
    {F::kUnequalReplicas, F::kUnevenTargets,
     [](S s) {
       const bool is_python = s.config.model().name() == "python";
       return NeedsEqualReplicas(
           s, absl::StrCat("labels of -100", is_python ? " or a loss of your own" : ""));
     }},
    {F::kUnequalReplicas, F::kBatchNorm,
     [](S s) {
       return NeedsEqualReplicas(
           s, absl::StrCat("the statistics that ", Named("model", s.config.model()),
                           " keeps for batch norm"));
     }},
    {F::kUnequalReplicas, F::kTimeOnly,
     [](S s) {
       return Of("pipeline.placement", ": ", Named("placement", s.config.pipeline().placement()),
                 " gives workers unequal shares of the layers, which ", TheBackend(s),
                 " cannot simulate with mode TIME_ONLY; leave out the mode");
     }},

    {F::kCompressor, F::kPrecision,
     [](S) {
       return Of("mixing.precision",
                 ": the compressor decides how values travel; it must be SAME, or use compressor "
                 "\"quantize\" with more bits");
     }},
    {F::kStaleness, F::kCompressor, [](S s) { return StaleWith(s, "mixing.compressor"); }},
    {F::kStaleness, F::kRounds, [](S s) { return StaleWith(s, "mixing.rounds"); }},

    {F::kSyncSeconds, F::kEverySteps,
     [](S s) {
       return Of("mixing.every_steps", " is ", s.config.mixing().every_steps(),
                 "; with train.sync_seconds the clock says when ", TheAlgorithm(s),
                 " mixes: it must be 1");
     },
     F::kNeverWaits},
    {F::kSyncSeconds, F::kQsr,
     [](S s) {
       return Of("mixing.qsr_alpha", " is ", s.config.mixing().qsr_alpha(),
                 "; with train.sync_seconds it must be 0");
     }},
    {F::kSyncSeconds, F::kAutocastF16,
     [](S) {
       return Of("train.autocast",
                 " is F16, for which all workers agree on the scale of the loss in every step; "
                 "with train.sync_seconds it must be NONE or BF16");
     }},
    {F::kSyncSeconds, F::kWholeGraph,
     [](S s) {
       return Of("train.sync_seconds", " lets workers be at different steps, but ",
                 Named("partition", s.config.partition()),
                 " with whole_graph: true needs them at the same one to send each other features; "
                 "leave out one of the two");
     }},

    {F::kPrivateData, F::kOtherPartition,
     [](S s) {
       return Of("partition", " \"", ShownName(s.config.partition()),
                 "\" needs all examples in one place, and with {worker} in the dataset each worker "
                 "has only its own; leave the partition out");
     }},

    {F::kStackedPasses, F::kOwnProcesses,
     [](S s) {
       return NoBatches(s, absl::StrCat(TheBackend(s), " has each worker in a process of its own"));
     }},
    {F::kStackedPasses, F::kStages,
     [](S s) { return NoBatches(s, "the stages of a pipeline compute different layers"); }},
    {F::kStackedPasses, F::kAutocastF16,
     [](S s) {
       return NoBatches(
           s, "batched passes cannot scale the loss for train.autocast F16 (BF16 needs no scale)");
     }},
    {F::kStackedPasses, F::kUnevenExamples,
     [](S s) {
       return NoBatches(s,
                        "the batches of this dataset differ in shape, or have more than tensors");
     }},

    {F::kMessageConditions, F::kStages, StagesHaveNoConditions},
    {F::kLabelFlip, F::kStages, StagesHaveNoConditions},
    {F::kMessageConditions, F::kSyncSeconds,
     [](S) {
       return NoConditions(
           "they are drawn for rounds of fixed steps, and with train.sync_seconds the clock ends a "
           "round");
     }},
    {F::kMessageConditions, F::kCompressor,
     [](S) {
       return NoConditions(
           "gossip with mixing.compressor keeps copies at both ends of an edge, which must get the "
           "same messages");
     },
     F::kNoTopology},
    {F::kSampling, F::kWholeGraph,
     [](S) {
       return NoConditions(
           "with partition.config.whole_graph every worker sends features in every step, so none "
           "can sit out");
     }},

    {F::kLocalParameters, F::kStages,
     [](S) {
       return NotLocal("pipeline.stages cuts the model, and a stage may have none to share");
     }},
    {F::kLocalParameters, F::kTimeOnly,
     [](S) { return NotLocal("a simulation with mode TIME_ONLY has no named parameters"); }},
    {F::kLocalParameters, F::kLeave, ReturnsWithPeersModel},
    {F::kLocalParameters, F::kFewerWorkers, ReturnsWithPeersModel},
    {F::kLocalParameters, F::kClipMean,
     [](S) { return NotLocal("train.grad_clip_per MEAN needs the mean of the whole gradient"); }},

    {F::kRank0Leaves, F::kRank0Writes, Rank0Leaves},
    {F::kSlowLink, F::kRealNetwork,
     [](S s) {
       return Of("faults.slow_link[0]", ": ", TheBackend(s),
                 " has no links to slow down; backend \"sim\" has");
     }},
};

}  // namespace

Problem CannotBatch(int workers_per_pass, absl::string_view why) {
  return Of("train.workers_per_pass", " is ", workers_per_pass, ", but ", why,
            "; leave it out, and each worker makes its own passes");
}

absl::Span<const Conflict> AllConflicts() { return kConflicts; }

bool AreCompatible(const FeatureSet& features) {
  return std::none_of(std::begin(kConflicts), std::end(kConflicts),
                      [&](const Conflict& conflict) { return conflict.HoldsIn(features); });
}

void CheckCompatibility(const RunSetup& setup, std::vector<Problem>* problems) {
  FeatureSet features(setup);
  for (const Conflict& conflict : kConflicts) {
    if (!conflict.HoldsIn(features)) continue;
    problems->push_back(conflict.problem(setup));
    if (InfoOf(conflict.other).kind == FeatureInfo::Kind::kAlgorithmTrait) {
      features.Remove(conflict.option);
    }
  }
}

std::optional<Problem> ObstacleToLiveMembers(const Experiment& config, const AlgorithmFacts& facts,
                                             const ConditionOptions& conditions) {
  if (!facts.survives_cuts || !facts.takes_membership) {
    return Of("algorithm", " \"", config.algorithm().name(), "\"");
  }
  if (config.pipeline().stages() > 1) return Of("pipeline.stages");
  if (conditions.affects_messages()) return Of("conditions");
  if (config.local_parameters_size() > 0) return Of("local_parameters");
  if (config.mixing().staleness() > 0) return Of("mixing.staleness");
  if (config.train().has_sync_seconds()) return Of("train.sync_seconds");
  if (config.train().continue_from_average()) return Of("train.continue_from_average");
  if (config.train().autocast() == Train::F16) return Of("train.autocast", " F16");
  return std::nullopt;
}

}  // namespace starling
