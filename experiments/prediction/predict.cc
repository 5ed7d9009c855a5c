#include "experiments/prediction/predict.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/cluster.h"
#include "core/buffer.h"
#include "core/config/resolve.h"
#include "core/plugin_table.h"
#include "core/python/part_names.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/plan.h"
#include "experiments/prediction/turns.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"
#include "optim/quantized_average.h"
#include "topology/analysis/analysis.h"

namespace starling {
namespace {

// The configs of an algorithm's variants, by their names in tables.
using Variants = std::vector<std::pair<std::string, PluginRef>>;

// Returns the algorithm `name` in all its variants: first as it is configured, under its own name,
// then the others, each under a name such as "gossip(ATC)".
Variants VariantsOf(const std::string& name, const PluginRef& configured) {
  PluginRef ref;
  ref.set_name(name);
  if (configured.name() == name) ref = configured;
  Variants variants = {{name, ref}};
  const auto facts = FactsOf(ref);
  if (!facts.ok() || facts->variants == nullptr) return variants;
  const auto info = PluginTable::Global().Get(Algorithm::kKind, name);
  CHECK_OK(info);
  const auto config = ResolvedConfig(**info, ref);
  CHECK_OK(config);
  const auto& reflection = *(*config)->GetReflection();
  const int own = reflection.GetEnumValue(**config, facts->variants);
  const auto& values = *facts->variants->enum_type();
  for (int v = 0; v < values.value_count(); ++v) {
    if (values.value(v)->number() == own) continue;
    reflection.SetEnum(config->get(), facts->variants, values.value(v));
    ref.mutable_config()->PackFrom(**config);
    variants.emplace_back(absl::StrCat(name, "(", values.value(v)->name(), ")"), ref);
  }
  return variants;
}

struct NamedTopology {
  PluginRef ref;
  std::shared_ptr<const Topology> made;
};

// A prediction visits every edge of a round for each bucket of each step.
bool IsDense(const Topology& topology) {
  constexpr size_t kMostInRound = 1 << 17, kMostInPeriod = 1 << 20;
  size_t in_period = 0;
  for (const MixingRound& round : PeriodOf(topology)) {
    if (!round.groups().empty()) continue;
    size_t edges = 0;
    for (int worker = 0; worker < round.workers(); ++worker) edges += round.in(worker).size();
    in_period += edges;
    if (edges > kMostInRound || in_period > kMostInPeriod) return true;
  }
  return false;
}

std::vector<NamedTopology> MakeTopologies(const PredictionInput& input,
                                          std::vector<std::string>* left_out) {
  std::vector<NamedTopology> topologies;
  for (const std::string& name : Registry<Topology>::Global().Names()) {
    PluginRef ref;
    ref.set_name(name);
    if (input.config.topology().name() == name) ref = input.config.topology();
    if (name == kPythonPart && !ref.has_config()) continue;
    auto made = Registry<Topology>::Global().Create(
        ref, {input.workers, input.cluster.workers_per_node(), input.config.seed()});
    if (!made.ok()) {
      left_out->push_back(absl::StrCat("topology ", name, ": ", made.status().message()));
    } else if (input.config.topology().name() != name && IsDense(**made)) {
      left_out->push_back(
          absl::StrCat("topology ", name, ": it has too many edges, unless the config names it"));
    } else {
      topologies.push_back({ref, *std::move(made)});
    }
  }
  return topologies;
}

void AddCandidates(const PredictionInput& input, const std::string& name, const Variants& variants,
                   const std::vector<NamedTopology>& topologies, Candidates* result) {
  std::map<std::string, std::set<std::string>> unfit;  // what is needed -> topologies
  for (const auto& [label, ref] : variants) {
    const auto facts = FactsOf(ref);
    if (!facts.ok()) {
      result->left_out.push_back(absl::StrCat("algorithm ", label, ": ", facts.status().message()));
      continue;
    }
    if (facts->solves_layers) {
      result->left_out.push_back(
          absl::StrCat("algorithm ", label,
                       ": its steps solve for layers, and no profile says how long that takes"));
      continue;
    }
    if (facts->deals_units) {
      result->left_out.push_back(
          absl::StrCat("algorithm ", label,
                       ": each worker trains a thinner model than the one that is profiled"));
      continue;
    }
    if (facts->never_waits) {
      result->left_out.push_back(absl::StrCat(
          "algorithm ", label, ": nobody waits, so a worker's steps take what it computes"));
      continue;
    }
    if ((!facts->takes_compressor && input.compressor != nullptr) ||
        (!facts->TakesRounds() && facts->needs_topology && input.config.mixing().rounds() > 1)) {
      result->left_out.push_back(absl::StrCat(
          "algorithm ", label, ": it takes neither mixing.compressor nor mixing.rounds"));
      continue;
    }
    if (facts->exchange.at_least) {
      result->left_out.push_back(
          absl::StrCat("algorithm ", label, ": what it sends beyond one mixing, as values demand"));
    }
    ExchangePlan plan = ExchangePlanOf(*facts, input);
    FindTurns(ref, input.config, input.compressor.get(),
              input.layout.tensors.empty() ? LayoutOf(input.model) : input.layout, &plan);
    if (!facts->needs_topology) {
      result->legal.push_back({label, "none", plan, nullptr});
      continue;
    }
    Experiment config = input.config;
    *config.mutable_algorithm() = ref;
    for (const NamedTopology& topology : topologies) {
      *config.mutable_topology() = topology.ref;
      const std::vector<Misfit> misfits = MisfitsOf(*facts, *topology.made, config);
      if (misfits.empty()) {
        result->legal.push_back({label, topology.ref.name(), plan, topology.made});
      } else {
        unfit[misfits[0].needed].insert(topology.ref.name());
      }
    }
  }
  for (const auto& [needed, names] : unfit) {
    result->left_out.push_back(absl::StrCat(
        "algorithm ", name, " over ", absl::StrJoin(names, ", "), ": it needs weights ", needed));
  }
}

// Everything of a plan and a topology that times depend on.
auto KeyOf(const Candidate& candidate) {
  const ExchangePlan& p = candidate.plan;
  return std::make_tuple(candidate.made.get(), p.launch, p.needed, p.needed_steps_later,
                         p.exchange_every, p.rounds, p.overlap, p.everyone, p.gradients,
                         p.groups_as_edges, p.bytes_factor, p.turns);
}

DType ParameterType(const Experiment& config) {
  return config.train().dtype() == Train::F64 ? DType::kF64 : DType::kF32;
}

// Returns the size of an exchanged value over that of a parameter.
double PrecisionShare(const Experiment& config) {
  const DType dtype = ParameterType(config);
  return static_cast<double>(SizeOf(PrecisionOf(config.mixing()).value_or(dtype))) /
         static_cast<double>(SizeOf(dtype));
}

// Returns what messages have of the bytes of all parameters, if each tensor's has so many bytes.
double ShareOf(const PredictionInput& input,
               absl::FunctionRef<int64_t(const TensorInfo&, DType)> bytes_of) {
  const bool known = !input.layout.tensors.empty();
  const Layout assumed = known ? Layout() : LayoutOf(input.model);
  const Layout& layout = known ? input.layout : assumed;
  const DType type = ParameterType(input.config);
  int64_t bytes = 0;
  for (const TensorInfo& tensor : layout.tensors) bytes += bytes_of(tensor, type);
  return static_cast<double>(bytes) / static_cast<double>(layout.size * SizeOf(type));
}

// Adds how the trainer orders a step. Without a planned run, all-reduce is that of PyTorch's DDP.
void FollowTheTrainer(const PredictionInput& input, ExchangePlan* plan) {
  const Train& train = input.config.train();
  const bool clips = train.grad_clip_norm() > 0 && !input.time_only;
  const bool clips_mean = clips && train.grad_clip_per() == Train::MEAN;
  const bool waits = clips && !clips_mean && train.grad_clip_per() != Train::BUCKET;
  plan->completing_share = waits ? 0 : 1.0 / std::max(train.micro_batches(), 1);
  plan->updates_by_bucket = plan->gradients && plan->needed == ExchangePlan::Needed::kStepEnd &&
                            !clips_mean && !input.layout.tensors.empty() &&
                            input.model.loop().method().empty();
}

}  // namespace

std::vector<std::string> WhatPredictionsLeaveOut(const Experiment& config) {
  std::vector<std::string> notes;
  if (config.conditions().ByteSizeLong() > 0) {
    notes.emplace_back(
        "the prediction leaves conditions aside: it takes all workers to train and to send in "
        "every round, and every message to arrive");
  }
  if (config.faults().ByteSizeLong() > 0) {
    notes.emplace_back("the prediction leaves faults aside");
  }
  const auto facts = FactsOf(config.algorithm());
  if (!facts.ok()) return notes;
  if (HidesItsFragments(*facts)) {
    notes.emplace_back("the prediction takes each fragment as an equal share of every bucket");
  }
  if (facts->all_reduce_steps > 0) {
    notes.emplace_back("the prediction leaves the all-reduce steps before start_step aside");
  }
  return notes;
}

double MessageShare(const PredictionInput& input) {
  if (input.compressor == nullptr) return PrecisionShare(input.config);
  return ShareOf(input, [&](const TensorInfo& tensor, DType type) {
    return input.compressor->Bytes(tensor, type);
  });
}

ExchangePlan ExchangePlanOf(const AlgorithmFacts& facts, const PredictionInput& input) {
  const Mixing& mixing = input.config.mixing();
  ExchangePlan plan;
  switch (facts.exchange.starts) {
    case Moment::kNever:
      return plan;
    case Moment::kStepBegin:
      plan.launch = ExchangePlan::Launch::kStepBegin;
      break;
    case Moment::kBucketReady:
      plan.launch = ExchangePlan::Launch::kBucketReady;
      break;
    case Moment::kStepEnd:
      plan.launch = ExchangePlan::Launch::kStepEnd;
      break;
  }
  double every =
      facts.equals_mean_gradient ? 1 : input.mixing_interval.value_or(mixing.every_steps());
  const Train& train = input.config.train();
  if (train.has_sync_seconds() && facts.own_pace && !facts.never_waits) {
    // As if all workers were equally fast. They make at least two steps before they mix. Mixing
    // still more rarely than every 1000 steps costs no less that can be seen.
    constexpr double kFewest = 2, kMost = 1000;
    const double steps =
        std::ceil(train.sync_seconds() * 1e3 / ComputeMs(input.model, input.workers));
    every = std::clamp(steps, kFewest, kMost);
  }
  const bool at_bucket = facts.exchange.needed == Moment::kBucketReady;
  plan.needed = at_bucket ? ExchangePlan::Needed::kBucketReady : ExchangePlan::Needed::kStepEnd;
  plan.exchange_every = every;
  if (facts.needs_topology) plan.rounds = mixing.rounds();
  // What a bucket's update waits for was launched one step before, whether or not the steps in
  // between mix. Otherwise one mixing later is so many steps later.
  const int next_step = at_bucket && facts.exchange.steps_later > 0 ? 1 : 0;
  const int mixings_later = facts.exchange.steps_later - next_step + mixing.staleness();
  plan.needed_steps_later = next_step + static_cast<int>(std::lround(mixings_later * every));
  plan.overlap = mixing.overlap();
  if (plan.overlap) {
    plan.needed_steps_later =
        std::max(plan.needed_steps_later, static_cast<int>(facts.steps_in_flight));
  } else if (plan.needed_steps_later > 0) {
    // Waited for when the next step begins.
    plan.launch = ExchangePlan::Launch::kStepEnd;
    plan.needed = ExchangePlan::Needed::kStepEnd;
    plan.needed_steps_later = 0;
  }
  plan.everyone = !facts.needs_topology;
  plan.gradients = facts.equals_mean_gradient;
  // Most compressed messages cannot be summed on their way, so every worker gets all of them.
  plan.groups_as_edges = facts.exchange.groups_as_edges ||
                         AllGathersMessages(facts, input.compressor.get(), mixing.memory());
  plan.bytes_factor = facts.exchange.vectors * MessageShare(input);
  if (facts.exchange.bytes) {
    // Messages may take turns, so this is the mean of two steps in the middle of a long run.
    constexpr int64_t kStep = int64_t{1} << 40;
    plan.bytes_factor = ShareOf(input, [&](const TensorInfo& tensor, DType type) {
      return (facts.exchange.bytes(tensor, type, kStep) +
              facts.exchange.bytes(tensor, type, kStep + 1)) /
             2;
    });
  }
  FollowTheTrainer(input, &plan);
  return plan;
}

ExchangePlan AllReducePlanOf(const PredictionInput& input) {
  ExchangePlan plan = AllReducePlan();
  plan.bytes_factor = PrecisionShare(input.config);
  plan.overlap = input.config.mixing().overlap();
  FollowTheTrainer(input, &plan);
  return plan;
}

absl::Status CheckPredictedWorkers(double workers) {
  constexpr int kMost = 2048;
  if (workers <= kMost) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("%.0f workers; predict takes up to %d", workers, kMost));
}

Candidates AllCandidates(const PredictionInput& input) {
  Candidates result;
  const std::vector<NamedTopology> topologies = MakeTopologies(input, &result.left_out);
  for (const std::string& name : Registry<Algorithm>::Global().Names()) {
    if (name == kPythonPart && input.config.algorithm().name() != name) continue;
    AddCandidates(input, name, VariantsOf(name, input.config.algorithm()), topologies, &result);
  }
  return result;
}

Candidates CandidatesOf(const PredictionInput& input, const std::string& algorithm) {
  Candidates result;
  const std::vector<NamedTopology> topologies = MakeTopologies(input, &result.left_out);
  Variants variants = VariantsOf(algorithm, input.config.algorithm());
  variants.resize(1);
  AddCandidates(input, algorithm, variants, topologies, &result);
  return result;
}

absl::StatusOr<PredictionTable> PredictAll(const PredictionInput& input,
                                           const std::vector<Candidate>& candidates,
                                           const PredictionOptions& options) {
  ASSIGN_OR_RETURN(const RuntimeModel model,
                   RuntimeModel::Create(input.cluster, input.model, input.workers, options));
  PredictionTable table;
  table.all_reduce = model.Predict(AllReducePlanOf(input), nullptr);
  const ExchangePlan none;
  table.bound_ms = model.Predict(none, nullptr).mean_ms;
  table.most_speedup = table.all_reduce.mean_ms / table.bound_ms;
  std::map<decltype(KeyOf(candidates[0])), StepPrediction> known;
  for (const Candidate& candidate : candidates) {
    const auto [found, inserted] = known.try_emplace(KeyOf(candidate));
    if (inserted) found->second = model.Predict(candidate.plan, candidate.made.get());
    const StepPrediction& step = found->second;
    table.rows.push_back(
        {candidate.topology, candidate.algorithm, step, table.all_reduce.mean_ms / step.mean_ms});
  }
  std::stable_sort(
      table.rows.begin(), table.rows.end(),
      [](const PredictedRow& a, const PredictedRow& b) { return a.step.mean_ms < b.step.mean_ms; });
  return table;
}

PredictionOptions OptionsFor(int workers, uint64_t seed) {
  PredictionOptions options;
  options.seed = seed;
  options.steps = std::clamp<int64_t>(200'000 / workers, 400, 2000);
  options.warmup_steps = options.steps / 10;
  return options;
}

}  // namespace starling
