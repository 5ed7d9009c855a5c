#include "python/loop/loop_plan.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/status.h"
#include "experiments/plan/bucket_size.h"
#include "experiments/plan/compatibility/compatibility.h"
#include "experiments/plan/inner_optimizer.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/training/rehearsal/verify_mixing.h"
#include "optim/stream_control.h"
#include "python/loop/torch_device.h"
#include "topology/analysis/analysis.h"

namespace starling {
namespace {

// Each process group costs its members threads and sockets, or NCCL's buffers.
constexpr int kMostGroupsOfAWorker = 16;

// As DDP's first one: each bucket costs calls of Python and of torch.distributed.
constexpr int64_t kSmallestBucketBytes = 1 << 20;

std::string Named(absl::string_view kind, const PluginRef& plugin) {
  return absl::StrCat(kind, " \"", plugin.name(), "\"");
}

// No elementwise rule: it needs whole matrices, and has no twin in every version of torch.
bool IsMuon(const Experiment& config) { return config.optimizer().name() == "muon"; }

void CheckOptimizer(const LoopPlan& plan, const Optimizer& optimizer,
                    std::vector<Problem>* problems) {
  const Experiment& config = plan.config;
  if (plan.facts.own_local_rule && plan.has_inner) {
    problems->push_back(
        {"algorithm", absl::StrCat(Named("algorithm", config.algorithm()),
                                   " has its own update rule, so it takes no torch optimizer: "
                                   "use starling.Optimizer, and give params= instead")});
  } else if (plan.on_gpu && !plan.has_inner && !optimizer.needs_no_kernels()) {
    problems->push_back(
        {"optimizer", absl::StrCat(Named("optimizer", config.optimizer()),
                                   " updates parameters on the CPU only; for a model on a GPU give "
                                   "starling.Optimizer a torch optimizer")});
  } else {
    RunSetup setup(config, plan.facts);
    setup.plain_optimizer = optimizer.is_plain();
    CheckCompatibility(setup, problems);
  }
}

void CheckShards(const LoopPlan& plan, const Optimizer& optimizer, std::vector<Problem>* problems) {
  const Experiment& config = plan.config;
  const auto refuse = [&](const char* path, const std::string& what) {
    problems->push_back({path, absl::StrCat(what,
                                            " needs whole matrices, and each process has a "
                                            "shard; use DDP inside the group, or another "
                                            "method")});
  };
  if (!plan.facts.TakesShards()) {
    refuse("algorithm", Named("algorithm", config.algorithm()) + " as configured");
  }
  // A CPU-only optimizer may not treat each element by itself either.
  if (IsMuon(config) || optimizer.host_only())
    refuse("optimizer", Named("optimizer", config.optimizer()));
  if (config.train().grad_clip_norm() > 0) refuse("train.grad_clip_norm", "train.grad_clip_norm");
}

void CheckMembers(const LoopPlan& plan, std::vector<Problem>* problems) {
  // train.sync_seconds is no obstacle here, and ReadMethod has taken it out of the config.
  auto obstacle = ObstacleToLiveMembers(plan.config, plan.facts, plan.conditions);
  if (!obstacle) return;
  obstacle->message += " cannot continue when a site is lost in mid-step, so it takes no site=";
  if (obstacle->path == "algorithm") obstacle->message += "; allreduce, diloco and gossip can";
  problems->push_back(*std::move(obstacle));
}

void CheckOwnPace(const LoopPlan& plan, double seconds, std::vector<Problem>* problems) {
  const auto refuse = [&](const std::string& why) {
    problems->push_back(
        {"train.sync_seconds", absl::StrCat("train.sync_seconds is ", seconds, "; ", why)});
  };
  const Mixing& mixing = plan.config.mixing();
  if (!std::isfinite(seconds) || seconds <= 0) {
    refuse("it must be finite and greater than 0");
  } else if (!plan.facts.own_pace) {
    refuse(Named("algorithm", plan.config.algorithm()) +
           " as configured needs the same number of steps of all workers");
  } else if (mixing.every_steps() < 3) {
    refuse(
        "in a training loop, set mixing.every_steps to the most steps that a worker may make in "
        "that time, and at least to 3");
  } else if (mixing.at_interval_start() || mixing.staleness() > 0) {
    refuse("it goes with neither mixing.at_interval_start nor mixing.staleness");
  } else if (plan.members && plan.members->history.change_size() > 0) {
    refuse(
        "a history does not hold the steps that each site has skipped, so it cannot replay them");
  }
}

void LayOut(const LoopRequest& request, LoopPlan* plan) {
  std::vector<TensorInfo> tensors = request.tensors;
  for (size_t t = 0; t < tensors.size(); ++t) {
    tensors[t].number = static_cast<int>(t);
    tensors[t].decay = DecaysByDefault(tensors[t].shape);
  }
  plan->layout = MakeLayout(std::move(tensors), INT64_MAX, SizeOf(plan->dtype));
  const Train& train = plan->config.train();
  int64_t bytes = BucketBytes(train, plan->layout, plan->dtype);
  if (!train.has_bucket_mb()) bytes = std::max(bytes, kSmallestBucketBytes);
  if (request.saves_gpu_memory) {
    plan->device_piece =
        std::min(std::max<int64_t>(bytes / SizeOf(plan->dtype), kTensorPadding), plan->layout.size);
  }
  if (request.one_update && !plan->defers_update) return;
  plan->layout = MakeLayout(plan->layout.tensors, bytes, SizeOf(plan->dtype));
}

absl::Status PlanGroups(const LoopRequest& request, double default_lr, LoopPlan* plan) {
  plan->group_of = request.group_of;
  for (const LoopRequest::Group& group : request.groups) {
    plan->lrs.push_back(group.lr.value_or(default_lr));
  }
  const auto largest = std::max_element(plan->lrs.begin(), plan->lrs.end());
  plan->reference = static_cast<int>(largest - plan->lrs.begin());
  if (plan->has_inner || (request.groups.size() == 1 && !request.groups[0].weight_decay)) {
    return absl::OkStatus();
  }
  for (size_t k = 0; k < request.groups.size(); ++k) {
    ParamGroup group;
    for (const TensorInfo& tensor : plan->layout.tensors) {
      if (plan->group_of[tensor.number] != static_cast<int>(k)) continue;
      group.match.push_back(absl::StrReplaceAll(
          tensor.name, {{"\\", "\\\\"}, {"*", "\\*"}, {"?", "\\?"}, {"[", "\\["}}));
    }
    group.lr_factor = *largest > 0 ? plan->lrs[k] / *largest : 1;
    group.weight_decay = request.groups[k].weight_decay;
    if (!group.match.empty()) plan->param_groups.push_back(std::move(group));
  }
  return CheckGroupValues(plan->param_groups, default_lr);
}

std::vector<std::vector<int>> SubgroupsOf(const Topology* topology) {
  if (topology == nullptr || topology->facts().period == 0) return {};
  std::set<std::vector<int>> groups;
  std::vector<int> memberships(topology->size());
  for (const MixingRound& round : PeriodOf(*topology)) {
    for (const std::vector<int>& group : round.groups()) {
      const int size = static_cast<int>(group.size());
      if (size == 1 || size == topology->size() || !groups.insert(group).second) continue;
      for (const int worker : group) {
        ++memberships[worker];
        if (memberships[worker] > kMostGroupsOfAWorker) return {};
      }
    }
  }
  return {groups.begin(), groups.end()};
}

absl::Status Classify(LoopPlan* plan) {
  const Experiment& config = plan->config;
  ASSIGN_OR_RETURN(const auto algorithm, MakePlugin<Algorithm>(config.algorithm(), {}, {}));
  const std::string& name = config.algorithm().name();
  plan->has_overlap_control = dynamic_cast<OverlapControl*>(algorithm.get()) != nullptr;
  if (const auto* const control = dynamic_cast<StreamControl*>(algorithm.get())) {
    plan->fragments = control->timetable().fragments;
    plan->may_scale_progress = control->may_scale_progress();
  }
  plan->has_outer_step = plan->has_overlap_control || name == "diloco" ||
                         (name == "local_sgd" && algorithm->catch_up() != nullptr);
  const AlgorithmFacts::Exchange& exchange = plan->facts.exchange;
  plan->stays_in_flight = plan->facts.steps_in_flight > 0 || config.mixing().staleness() > 0 ||
                          (exchange.steps_later > 0 && exchange.needed == Moment::kStepEnd);
  return absl::OkStatus();
}

absl::Status Fill(const LoopRequest& request, LoopPlan* plan) {
  ASSIGN_OR_RETURN(const LoopMethod method, ReadMethod(request.method));
  const Experiment& config = method.config;
  plan->notes = method.notes;
  plan->replaced_optimizer = method.replaced_optimizer;
  plan->topology_follows_nodes = method.topology_follows_nodes;
  plan->has_inner = request.method.has_inner;
  plan->inner_is_sgd = plan->has_inner ? request.inner_is_sgd : UsesSgd(config);
  plan->on_gpu = request.method.on_gpu;
  plan->members = method.members;
  plan->sync_seconds = method.sync_seconds;
  plan->offload = request.offload.value_or(plan->members.has_value());
  plan->encodes_on_gpu = !request.deterministic;
  RETURN_IF_ERROR(PlanExchanges(config, method.locations, plan));
  // No stretch would let one message carry the sparse progress of embedding tables.
  if (plan->inner_is_sgd && !request.has_mostly_embeddings) RETURN_IF_ERROR(AdaptToSgd(plan));
  ASSIGN_OR_RETURN(const auto optimizer,
                   MakePlugin<Optimizer>(config.optimizer(), {}, method.locations));
  std::vector<Problem> problems;
  CheckOptimizer(*plan, *optimizer, &problems);
  if (request.sharded) CheckShards(*plan, *optimizer, &problems);
  if (plan->members) CheckMembers(*plan, &problems);
  if (method.sync_seconds) CheckOwnPace(*plan, *method.sync_seconds, &problems);
  RETURN_IF_ERROR(ProblemsStatus(problems, method.locations));

  const int64_t steps = config.train().max_steps();
  RETURN_IF_ERROR(PlanSteps(steps, {steps, steps}, optimizer->lr(), method.locations, plan));
  plan->second_gradient = absl::FailedPreconditionError(
      "a second gradient needs another pass through the model, which your loop makes; "
      "starling.train supports it");
  if (request.rehearse) RETURN_IF_ERROR(VerifyMixing(plan, method.locations).status());

  plan->replicated = config.algorithm().name() == "allreduce" && plan->compressor == nullptr;
  // The engine would clip gradients that GradScaler has not unscaled yet.
  plan->defers_update =
      request.may_defer && plan->replicated && config.train().grad_clip_norm() == 0;
  plan->may_send_x = request.may_send_x;
  if (plan->on_gpu && plan->compressor != nullptr) {
    plan->kernels = TorchKernelsOf(plan->compressor_config, *plan->compressor);
    if (plan->kernels == nullptr) {
      plan->notes.emplace_back(
          "mixing.compressor has no code for GPUs, so it runs on the CPU, and each exchange copies "
          "the "
          "model between the GPU and the host");
    }
  }
  if (!plan->members) plan->subgroups = SubgroupsOf(plan->topology.get());
  RETURN_IF_ERROR(Classify(plan));
  plan->has_mostly_embeddings = request.has_mostly_embeddings;
  const bool is_gossip = config.algorithm().name() == "gossip";
  plan->may_join_updates =
      plan->has_inner && (plan->has_outer_step || is_gossip) && request.may_defer;
  plan->stored_types = request.stored_types;
  plan->tunes_interval = request.tunes_interval && plan->has_overlap_control && !plan->sync_seconds;
  const DType narrow = config.mixing().precision() == Mixing::F16 ? DType::kF16 : DType::kBF16;
  plan->vector_type = request.narrow_vectors ? narrow : plan->dtype;
  LayOut(request, plan);
  if (std::string note = optimizer->Note(plan->layout); !note.empty()) {
    plan->notes.push_back(std::move(note));
  }
  if (plan->facts.warning) {
    std::string note = plan->facts.warning(plan->layout, config.workers());
    if (!note.empty()) plan->notes.push_back(std::move(note));
  }
  return PlanGroups(request, optimizer->lr(), plan);
}

}  // namespace

std::vector<int> NeighboursInLoop(const LoopPlan& plan, int worker) {
  if (plan.topology == nullptr || !plan.facts.needs_topology) return {};
  const int workers = plan.topology->size();
  std::set<int> all;
  if (plan.topology->facts().period == 0) {
    for (int other = 0; other < workers; ++other) all.insert(other);
  } else {
    for (const MixingRound& round : PeriodOf(*plan.topology)) {
      const auto size = static_cast<int>(round.group(worker).size());
      const bool sums = size == workers || (size > 0 && !plan.subgroups.empty());
      if (sums && plan.compressor == nullptr) continue;
      for (const Edge& edge : round.in(worker)) all.insert(edge.from);
      for (const Edge& edge : round.out(worker)) all.insert(edge.to);
    }
  }
  all.erase(worker);
  return {all.begin(), all.end()};
}

absl::StatusOr<std::shared_ptr<LoopPlan>> MakeLoopPlan(const LoopRequest& request) {
  auto plan = std::make_shared<LoopPlan>();
  const absl::Status status = Fill(request, plan.get());
  if (!status.ok()) return absl::InvalidArgumentError(status.message());
  return plan;
}

}  // namespace starling
