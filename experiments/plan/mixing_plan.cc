#include "experiments/plan/mixing_plan.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/plan/pipeline/stages.h"
#include "optim/stream_control.h"

namespace starling {
namespace {

std::vector<ParamGroup> ParamGroupsOf(const Experiment& config) {
  std::vector<ParamGroup> groups;
  for (const Experiment::ParamGroup& given : config.param_group()) {
    ParamGroup& group = groups.emplace_back();
    group.match.assign(given.match().begin(), given.match().end());
    if (given.has_lr()) group.lr = given.lr();
    if (given.has_lr_factor()) group.lr_factor = given.lr_factor();
    if (given.has_weight_decay()) group.weight_decay = given.weight_decay();
  }
  return groups;
}

// Fragments take their turns by the number of the step, so intervals must be regular.
absl::Status CheckTimetable(const Experiment& config, const TextLocations& locations) {
  if (config.mixing().qsr_alpha() == 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto algorithm, MakePlugin<Algorithm>(config.algorithm(), {}, locations));
  const auto* const control = dynamic_cast<StreamControl*>(algorithm.get());
  if (control == nullptr || control->timetable().fragments == 1) return absl::OkStatus();
  return ProblemsStatus({{"mixing.qsr_alpha",
                          "mixing.qsr_alpha does not go with algorithm.config.fragments, whose "
                          "turns need equal intervals; leave one of both out"}},
                        locations);
}

}  // namespace

absl::Status PlanExchanges(const Experiment& config, const TextLocations& locations,
                           MixingPlan* plan) {
  plan->config = config;
  plan->dtype = config.train().dtype() == Train::F64 ? DType::kF64 : DType::kF32;
  plan->precision = PrecisionOf(config.mixing());
  plan->param_groups = ParamGroupsOf(config);
  plan->conditions = ConditionOptionsOf(config);
  ASSIGN_OR_RETURN(plan->facts, WithField(locations, "algorithm", FactsOf(config.algorithm())));
  if (plan->facts.needs_topology) {
    auto topology = MakePlugin<Topology>(config.topology(), TopologyContextOf(config), locations);
    if (!topology.ok()) return OfReplicas(config, topology.status());
    plan->topology = *std::move(topology);
    std::vector<Problem> problems;
    for (Misfit& misfit : MisfitsOf(plan->facts, *plan->topology, config)) {
      problems.push_back(std::move(misfit.problem));
    }
    RETURN_IF_ERROR(ProblemsStatus(problems, locations));
  }
  if (config.mixing().has_compressor()) {
    plan->compressor_config = config.mixing().compressor();
    ASSIGN_OR_RETURN(plan->compressor, WithField(locations, "mixing.compressor",
                                                 Registry<Compressor>::Global().Create(
                                                     config.mixing().compressor(), {})));
  }
  return absl::OkStatus();
}

absl::Status AdaptToSgd(MixingPlan* plan) {
  if (!plan->facts.stretches_messages_of_sgd || plan->compressor_config.name() != "one_bit") {
    return absl::OkStatus();
  }
  Mixing mixing = plan->config.mixing();
  std::vector<std::string> notes;
  RETURN_IF_ERROR(SetField(&mixing, "compressor.config.stretch=true", &notes));
  ASSIGN_OR_RETURN(plan->compressor,
                   Registry<Compressor>::Global().Create(mixing.compressor(), {}));
  plan->compressor_config = mixing.compressor();
  return absl::OkStatus();
}

absl::Status PlanSteps(int64_t steps, const Schedule::Context& length, double lr,
                       const TextLocations& locations, MixingPlan* plan) {
  const Experiment& config = plan->config;
  // The rule's mixing steps are listed in advance.
  constexpr int64_t kMostQsrSteps = 100'000'000;
  if (config.mixing().qsr_alpha() > 0 && steps > kMostQsrSteps) {
    return ProblemsStatus(
        {{"mixing.qsr_alpha",
          absl::StrCat("the run has ", steps, " steps, and with mixing.qsr_alpha the limit is ",
                       kMostQsrSteps)}},
        locations);
  }
  RETURN_IF_ERROR(CheckTimetable(config, locations));
  plan->steps = steps;
  plan->eras = MakeEras(config, plan->topology.get(), steps);
  ASSIGN_OR_RETURN(plan->schedule, MakePlugin<Schedule>(config.schedule(), length, locations));
  plan->warmup_steps = WarmupSteps(*plan->schedule, steps);
  plan->mixing_steps =
      MixingSteps(config.mixing(), *plan->schedule, lr, steps, plan->facts.all_reduce_steps);
  return absl::OkStatus();
}

void SetFaults(const Faults& faults, MixingPlan* plan) {
  *plan->config.mutable_faults() = faults;
  plan->eras = MakeEras(plan->config, plan->topology.get(), plan->steps);
}

std::optional<DType> PrecisionOf(const Mixing& mixing) {
  switch (mixing.precision()) {
    case Mixing::F32:
      return DType::kF32;
    case Mixing::F64:
      return DType::kF64;
    case Mixing::F16:
      return DType::kF16;
    case Mixing::BF16:
      return DType::kBF16;
    default:
      return std::nullopt;
  }
}

MixingOptions MixingOptionsOf(const Mixing& mixing, const Compressor* compressor) {
  MixingOptions options;
  options.overlap = mixing.overlap();
  options.gamma = mixing.gamma();
  options.every_steps = mixing.every_steps();
  options.rounds = mixing.rounds();
  options.staleness = mixing.staleness();
  options.precision = PrecisionOf(mixing);
  options.compressor = compressor;
  options.memory = mixing.memory();
  options.reset_error_feedback = mixing.reset_error_feedback();
  options.deadline = absl::Seconds(mixing.timeout_seconds());
  return options;
}

MeanClipping MeanClippingOf(const Train& train) {
  return {train.grad_clip_per() == Train::MEAN ? train.grad_clip_norm() : 0};
}

Worker WorkerOf(const MixingPlan& plan, Communicator* comm) {
  Worker worker;
  worker.id = comm->rank();
  worker.count = comm->size();
  worker.seed = plan.config.seed();
  worker.comm = comm;
  worker.topology = plan.topology.get();
  worker.same_layout = plan.same_layout;
  worker.mixing = MixingOptionsOf(plan.config.mixing(), plan.compressor.get());
  worker.examples = plan.examples;
  if (!plan.second_gradient.ok()) {
    worker.gradient_at = [refusal = plan.second_gradient](Buffer, Buffer) { return refusal; };
  }
  return worker;
}

absl::StatusOr<Engine::Parts> EnginePartsOf(const MixingPlan& plan, Communicator* comm,
                                            const Layout* layout) {
  Engine::Parts parts;
  parts.worker = WorkerOf(plan, comm);
  parts.worker.layout = layout;
  parts.dtype = plan.dtype;
  parts.clipping = MeanClippingOf(plan.config.train());
  parts.param_groups = plan.param_groups;
  parts.conditions = plan.conditions;
  ASSIGN_OR_RETURN(parts.optimizer, MakePlugin<Optimizer>(plan.config.optimizer(), {}, {}));
  ASSIGN_OR_RETURN(parts.algorithm, MakePlugin<Algorithm>(plan.config.algorithm(), {}, {}));
  return parts;
}

StepInfo StepInfoOf(const MixingPlan& plan, int64_t step, int64_t steps, double lr) {
  const int64_t rounds = plan.config.mixing().rounds();
  StepInfo info;
  info.step = step;
  const std::optional<int64_t> mixing = plan.mixing_steps.MixingIn(step);
  info.mixes = mixing.has_value();
  info.round = mixing.value_or(0) * rounds;
  info.mixing = plan.mixing_steps.MixingsBefore(step);
  if (step + 1 < steps && !ChangesAt(plan.eras, step + 1)) {
    const std::optional<int64_t> next = plan.mixing_steps.MixingIn(step + 1);
    if (next) info.next_round = *next * rounds;
  }
  info.warms_up = step < plan.warmup_steps;
  info.lr = lr * plan.schedule->Factor(step);
  info.lr_max = lr;
  const Membership& membership = EraOf(plan.eras, step).membership;
  if (membership.epoch > 0) info.alive = &membership;
  return info;
}

}  // namespace starling
