#include "optim/engine.h"

#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/demands.h"
#include "optim/idle_optimizer.h"
#include "optim/membership.h"
#include "optim/personalized.h"

namespace starling {
namespace {

absl::Status CheckParts(const Engine::Parts& parts) {
  const Worker& worker = parts.worker;
  if (worker.comm == nullptr || worker.layout == nullptr || parts.algorithm == nullptr ||
      parts.optimizer == nullptr) {
    return absl::InvalidArgumentError(
        "an engine needs a communicator, a layout, an algorithm and an optimizer");
  }
  const AlgorithmFacts facts = parts.algorithm->facts();
  RETURN_IF_ERROR(CheckDemands(worker, facts));
  if (facts.needs_topology && worker.topology == nullptr) {
    return absl::InvalidArgumentError("the algorithm needs a topology");
  }
  if (worker.topology != nullptr && worker.topology->size() != worker.comm->size()) {
    return absl::InvalidArgumentError(absl::StrCat("the topology has ", worker.topology->size(),
                                                   " workers, and the communicator has ",
                                                   worker.comm->size()));
  }
  if (!worker.same_layout && !facts.needs_same_layout.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the algorithm needs the same tensors on all workers: ", facts.needs_same_layout));
  }
  if (parts.conditions.affects_messages() && !facts.takes_conditions) {
    return absl::InvalidArgumentError(
        "the algorithm takes no client sampling, lost messages or forged ones");
  }
  if (!parts.local_parameters.empty() && parts.local_optimizer == nullptr) {
    return absl::InvalidArgumentError("local parameters need an optimizer of their own");
  }
  if (parts.param_groups.empty()) return absl::OkStatus();
  if (!facts.TakesParamGroups()) {
    return absl::InvalidArgumentError("the algorithm takes no parameter groups");
  }
  const bool is_stage = worker.layout->inputs > 0 || worker.layout->outputs > 0;
  return is_stage ? absl::OkStatus() : CheckGroupsMatch(parts.param_groups, *worker.layout);
}

// Allocates `vector` unless the caller has brought it.
absl::Status Provide(const char* name, const Worker& worker, DType type, Buffer* vector) {
  if (vector->count == 0) {
    ASSIGN_OR_RETURN(*vector, worker.comm->Allocate(worker.layout->size, type));
  }
  if (vector->count == worker.layout->size && vector->type == type) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(name, " has ", vector->count, " elements of ",
                                                 DTypeName(vector->type), "; it must have ",
                                                 worker.layout->size, " of ", DTypeName(type)));
}

// The made-up gradient g of a dry run is the same at every point.
absl::Status NoSecondGradient(bool dry_run, Buffer g, Buffer gradient) {
  if (!dry_run) return absl::UnimplementedError("this training loop computes no second gradient");
  ops::Copy(g, gradient);
  return absl::OkStatus();
}

}  // namespace

Engine::Engine(Parts parts)
    : worker_(std::move(parts.worker)),
      x_(parts.x),
      g_(parts.g),
      param_groups_(std::move(parts.param_groups)),
      optimizer_(std::move(parts.optimizer)),
      local_optimizer_(std::move(parts.local_optimizer)),
      algorithm_(std::move(parts.algorithm)) {
  const AlgorithmFacts facts = algorithm_->facts();
  needs_gradients_ = !facts.solves_layers;
  worker_.id = worker_.comm->rank();
  worker_.count = worker_.comm->size();
  if (parts.conditions.sampled_workers > 0) {
    optimizer_ = std::make_unique<IdleOptimizer>(std::move(optimizer_));
  }
  if (parts.conditions.affects_messages()) {
    conditions_ = std::make_unique<RoundConditions>(std::move(parts.conditions), worker_);
  }
  if (!parts.local_parameters.empty()) {
    algorithm_ = Personalize(std::move(algorithm_), std::move(parts.local_parameters),
                             local_optimizer_.get());
  }
  if (!worker_.gradient_at) {
    worker_.gradient_at = [this](Buffer, Buffer gradient) {
      return NoSecondGradient(worker_.dry_run, g_, gradient);
    };
  }
  if (!worker_.log) worker_.log = [](absl::string_view, double) {};
  worker_.conditions = conditions_.get();
  worker_.optimizer = optimizer_.get();
  worker_.param_groups = param_groups_;
  if (!facts.needs_topology) worker_.topology = nullptr;
}

absl::StatusOr<std::unique_ptr<Engine>> Engine::Start(Parts parts) {
  RETURN_IF_ERROR(CheckParts(parts));
  const DType type = parts.x.count == 0 ? parts.dtype : parts.x.type;
  RETURN_IF_ERROR(Provide("x", parts.worker, type, &parts.x));
  RETURN_IF_ERROR(Provide("g", parts.worker, type, &parts.g));
  ASSIGN_OR_RETURN(
      parts.worker.clip_mean_gradient,
      MakeMeanClipper(parts.clipping, parts.worker, parts.algorithm->facts(), parts.g));
  auto engine = absl::WrapUnique(new Engine(std::move(parts)));
  for (Optimizer* const optimizer : {engine->optimizer_.get(), engine->local_optimizer_.get()}) {
    if (optimizer == nullptr || engine->param_groups_.empty()) continue;
    RETURN_IF_ERROR(optimizer->SetGroups(engine->param_groups_));
  }
  RETURN_IF_ERROR(engine->algorithm_->Start(engine->worker_, engine->x_, engine->g_));
  return engine;
}

absl::Status Engine::CheckBetweenSteps(const char* call) const {
  if (!in_step_) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(call, " was called in step ", step_.step, ", before EndStep"));
}

absl::Status Engine::BeginStep(const StepInfo& info) {
  RETURN_IF_ERROR(CheckBetweenSteps("BeginStep"));
  in_step_ = true;
  step_ = info;
  next_bucket_ = 0;
  if (conditions_ != nullptr) {
    conditions_->set_mixing(info.mixing);
    step_.sampled = conditions_->IsSampled(info.mixing, worker_.id);
  }
  return algorithm_->OnStepBegin(step_);
}

absl::Status Engine::BucketReady(int bucket) {
  if (!in_step_) return absl::FailedPreconditionError("BucketReady was called before BeginStep");
  if (bucket != next_bucket_ || bucket == buckets()) {
    return absl::FailedPreconditionError(absl::StrCat("bucket ", bucket, " was handed over after ",
                                                      next_bucket_, " of ", buckets(),
                                                      " buckets; each comes once, in order"));
  }
  ++next_bucket_;
  return algorithm_->OnBucketReady(step_, bucket);
}

absl::Status Engine::EndStep() {
  if (!in_step_) return absl::FailedPreconditionError("EndStep was called before BeginStep");
  if (needs_gradients_ && next_bucket_ < buckets()) {
    return absl::FailedPreconditionError(absl::StrCat("the step ends after ", next_bucket_, " of ",
                                                      buckets(), " buckets were handed over"));
  }
  in_step_ = false;
  RETURN_IF_ERROR(algorithm_->OnStepEnd(step_));
  worker_.comm->EndOfStep();
  return absl::OkStatus();
}

absl::Status Engine::Step(const StepInfo& info,
                          absl::FunctionRef<absl::Status(HandOverBucket)> compute_gradient) {
  RETURN_IF_ERROR(BeginStep(info));
  RETURN_IF_ERROR(compute_gradient([this](int bucket) { return BucketReady(bucket); }));
  return EndStep();
}

absl::Status Engine::Quiesce() {
  RETURN_IF_ERROR(CheckBetweenSteps("Quiesce"));
  return algorithm_->Quiesce();
}

absl::Status Engine::ChangeMembers(const Membership& before, const Membership& after,
                                   const VisitOtherState& other_state) {
  RETURN_IF_ERROR(CheckBetweenSteps("ChangeMembers"));
  if (conditions_ != nullptr) {
    // Exchanges in flight were drawn among the old members.
    if (before.alive[worker_.id]) RETURN_IF_ERROR(algorithm_->Quiesce());
    conditions_->SetMembers(after.living());
  }
  return ChangeMembership(before, after, worker_, algorithm_.get(), x_, g_,
                          [&other_state](StateVisitor* visitor) {
                            return other_state ? other_state(visitor) : absl::OkStatus();
                          });
}

absl::Status Engine::RestoreMembers(const Membership& members) {
  RETURN_IF_ERROR(CheckBetweenSteps("RestoreMembers"));
  if (conditions_ != nullptr && members.epoch > 0) conditions_->SetMembers(members.living());
  return members.epoch == 0 ? absl::OkStatus() : algorithm_->OnMembership(members);
}

absl::Status Engine::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(CheckBetweenSteps("VisitState"));
  RETURN_IF_ERROR(visitor->Visit("parameters", x_));
  PrefixVisitor of_optimizer("optimizer/", visitor), of_algorithm("algorithm/", visitor);
  RETURN_IF_ERROR(optimizer_->VisitState(&of_optimizer));
  if (local_optimizer_ != nullptr) {
    PrefixVisitor of_local("local_optimizer/", visitor);
    RETURN_IF_ERROR(local_optimizer_->VisitState(&of_local));
  }
  return algorithm_->VisitState(&of_algorithm);
}

}  // namespace starling
