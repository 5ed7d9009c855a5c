#include "python/loop/loop_worker.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/plan/inner_optimizer.h"
#include "optim/buffer_weights.h"
#include "optim/fragment_schedule.h"
#include "optim/row_squares.h"

namespace starling {
namespace {

// An algorithm with its own update rule knows one learning rate, and each group's factor on it.
absl::Status CheckRatios(const LoopPlan& plan, const std::vector<double>& lrs) {
  constexpr double kTolerance = 1e-6;  // schedulers round each group's rate by itself
  const double first = plan.lrs[plan.reference];
  const double now = lrs[plan.reference];
  for (size_t k = 0; k < lrs.size(); ++k) {
    const double expected = first > 0 ? now * plan.lrs[k] / first : now;
    if (std::abs(lrs[k] - expected) <= kTolerance * first) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("algorithm \"", plan.config.algorithm().name(),
                     "\" needs the groups' learning rates to keep their ratios: that of group ", k,
                     " is ", lrs[k], " and should be ", expected));
  }
  return absl::OkStatus();
}

// Keeps the algorithm from allocating its state, which it can still describe.
void MakeVirtual(Engine::Parts* parts) {
  parts->x = {nullptr, parts->x.count, parts->x.type, Place::kVirtual};
  parts->g = parts->x;
  parts->worker.mixing.encodes_on_device = false;
  parts->worker.mixing.kernels = nullptr;
}

}  // namespace

absl::StatusOr<std::unique_ptr<LoopWorker>> LoopWorker::Start(
    const std::shared_ptr<const LoopPlan>& plan, int rank, void* x, void* g, Peers peers,
    InnerStep inner) {
  auto worker = absl::WrapUnique(new LoopWorker(plan));
  const Place place = plan->on_gpu ? Place::kDevice : Place::kHost;
  LoopMembers* const members = peers.members;
  const bool is_local = members == nullptr && peers.transport == nullptr;
  if (is_local) {
    worker->comm_ = std::make_unique<MemberCommunicator>(rank, plan->config.workers(),
                                                         Place::kVirtual, nullptr);
  } else if (members != nullptr) {
    worker->comm_ = std::make_unique<MemberCommunicator>(rank, plan->config.workers(), place,
                                                         members->members());
  } else {
    worker->transport_ = std::move(peers.transport);
    worker->comm_ = std::make_unique<TorchCommunicator>(rank, *plan, worker->transport_.get());
  }
  Communicator* comm = worker->comm_.get();
  if (peers.replicas.count > 1) {
    worker->splitter_ = std::make_unique<SplittingCommunicator>(comm, std::move(peers.replicas));
    comm = worker->splitter_.get();
  }
  ASSIGN_OR_RETURN(Engine::Parts parts, EnginePartsOf(*plan, comm, &plan->layout));
  DescribeInnerOptimizer(plan->inner_is_sgd, parts.algorithm.get());
  worker->stream_control_ = dynamic_cast<StreamControl*>(parts.algorithm.get());
  if (worker->stream_control_ != nullptr) {
    worker->stream_control_->SetStoredTypes(plan->stored_types);
    if (members != nullptr && plan->on_gpu) worker->stream_control_->SetSendsFromHost();
    if (plan->has_mostly_embeddings) worker->stream_control_->SetMostlyEmbeddings();
  }
  parts.worker.sum_over_shards = std::move(peers.sum_over_shards);
  parts.worker.outcome = &worker->outcome_;
  parts.worker.log = [logged = &worker->logged_](absl::string_view name, double value) {
    (*logged)[std::string(name)] = value;
  };
  parts.worker.is_live = plan->members.has_value();
  if (members != nullptr) {
    parts.worker.on_outer_step = [members, algorithm = parts.algorithm.get()] {
      return members->elastic()->OnOuterStep(algorithm);
    };
  }
  parts.worker.mixing.outer_step_on_host = plan->offload;
  parts.worker.mixing.encodes_on_device = plan->encodes_on_gpu;
  parts.worker.mixing.kernels = plan->kernels.get();
  parts.worker.mixing.may_send_x = plan->may_send_x;
  parts.worker.mixing.device_piece = plan->device_piece;
  parts.x = {x, plan->layout.size, plan->vector_type, place};
  parts.g = {g, plan->layout.size, plan->vector_type, place};
  worker->x_ = parts.x;
  worker->g_ = parts.g;
  if (is_local) MakeVirtual(&parts);
  auto optimizer = std::make_unique<LoopOptimizer>(plan.get(), std::move(parts.optimizer),
                                                   std::move(inner), worker->x_, worker->g_);
  optimizer->set_lrs(plan->lrs);
  worker->optimizer_ = optimizer.get();
  parts.optimizer = std::move(optimizer);
  ASSIGN_OR_RETURN(worker->engine_, Engine::Start(std::move(parts)));
  if (is_local) RETURN_IF_ERROR(worker->RestartOptimizer());  // Its state must be real.
  if (members != nullptr) {
    RETURN_IF_ERROR(worker->engine_->RestoreMembers(members->elastic()->membership()));
  }
  return worker;
}

std::vector<double> LoopWorker::buffer_weights() const {
  const auto* const weighs = dynamic_cast<const BufferWeights*>(engine_->algorithm());
  return weighs == nullptr ? std::vector<double>() : weighs->buffer_weights();
}

double LoopWorker::lr_max() const { return std::max(earlier_lr_max_, lr_); }

absl::Status LoopWorker::SetLrs(std::vector<double> lrs) {
  if (lrs.size() != plan_->lrs.size()) {
    return absl::InvalidArgumentError(absl::StrCat("the optimizer had ", plan_->lrs.size(),
                                                   " parameter groups and has ", lrs.size(),
                                                   " now; make a new starling.Optimizer"));
  }
  for (size_t k = 0; k < lrs.size(); ++k) {
    // Recursive schedulers can end a rounding error below 0.
    if (std::isfinite(lrs[k]) && lrs[k] >= -1e-9 * plan_->lrs[plan_->reference]) continue;
    return absl::InvalidArgumentError(absl::StrCat("the learning rate of group ", k, " is ", lrs[k],
                                                   "; it must be finite and at least 0"));
  }
  if (plan_->facts.own_local_rule) RETURN_IF_ERROR(CheckRatios(*plan_, lrs));
  for (double& lr : lrs) lr = std::max(lr, 0.0);
  lr_ = lrs[plan_->reference];
  engine_->SetLr(lr_, lr_max());
  optimizer_->set_lrs(std::move(lrs));
  return absl::OkStatus();
}

void LoopWorker::SetTokens(double tokens) {
  tokens_ = tokens;
  engine_->SetTokens(tokens);
}

void LoopWorker::SetInterval(int64_t interval, int64_t delay, bool applies_mean,
                             int64_t trained_steps) {
  interval_ = interval;
  if (stream_control_ != nullptr) stream_control_->SetTimetable(interval, delay);
  dynamic_cast<OverlapControl&>(*engine_->algorithm()).SetNextStep(applies_mean, trained_steps);
}

bool LoopWorker::MixesIn(int64_t step) const {
  if (step < 0) return false;
  if (plan_->fragments > 1) return !stream_control_->timetable().TurnIn(step).empty();
  if (interval_ > 0) return (step + 1) % interval_ == 0;
  return plan_->mixing_steps.MixingIn(step).has_value();
}

std::pair<int64_t, int64_t> LoopWorker::FragmentIn(int64_t step) const {
  if (plan_->fragments > 1) {
    const Range range = stream_control_->RangeOfStep(step);
    return {range.offset, range.offset + range.count};
  }
  const auto* const schedule = dynamic_cast<const FragmentSchedule*>(engine_->algorithm());
  if (schedule == nullptr) return {0, x_.count};
  const StepInfo info = StepInfoOf(*plan_, step, /*steps=*/step + 1, lr_);
  const Range range = schedule->RangeOfRound(info.round);
  return {range.offset, range.offset + range.count};
}

absl::StatusOr<std::vector<float>> LoopWorker::RowSquares() const {
  std::vector<float> squares;
  RETURN_IF_ERROR(AppendRowSquares(optimizer_, plan_->layout, g_, {0, g_.count}, &squares));
  return squares;
}

absl::Status LoopWorker::BeginStep() {
  StepInfo info = StepInfoOf(*plan_, steps_, /*steps=*/steps_ + 1, lr_);
  info.lr_max = lr_max();
  info.tokens = tokens_;
  if (interval_ > 0 || plan_->fragments > 1) {
    info.mixes = MixesIn(steps_);
    info.round = steps_ / (interval_ > 0 ? interval_ : plan_->config.mixing().every_steps());
  }
  mixes_ = info.mixes;
  const bool sends_by_bucket = mixes_ && plan_->has_outer_step && !plan_->has_overlap_control;
  optimizer_->set_joins_updates(plan_->may_join_updates && !sends_by_bucket);
  return engine_->BeginStep(info);
}

absl::Status LoopWorker::EndStep() {
  RETURN_IF_ERROR(engine_->EndStep());
  if (plan_->defers_update) return absl::OkStatus();
  optimizer_->CountStep();
  earlier_lr_max_ = lr_max();
  ++steps_;
  return absl::OkStatus();
}

absl::Status LoopWorker::DeferredUpdate() {
  ++steps_;
  UpdateArgs update{0, x_, g_, {}, {}, lr_};
  if (stream_control_ != nullptr) {
    update.lr *= stream_control_->lr_scale();
    update.decay_scale = stream_control_->decay_scale();
  }
  return optimizer_->Apply(update);
}

absl::Status LoopWorker::LocalStep() {
  optimizer_->BeginStep();
  earlier_lr_max_ = lr_max();
  return DeferredUpdate();
}

absl::Status LoopWorker::RestartOptimizer() {
  return optimizer_->Start(plan_->layout, plan_->dtype, x_.place);
}

absl::Status LoopWorker::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(visitor->Visit("steps", AsBuffer(absl::MakeSpan(&steps_, 1))));
  RETURN_IF_ERROR(visitor->Visit("lr_max", AsBuffer(absl::MakeSpan(&earlier_lr_max_, 1))));
  PrefixVisitor of_optimizer("optimizer/", visitor);
  PrefixVisitor of_algorithm("algorithm/", visitor);
  RETURN_IF_ERROR(optimizer_->VisitState(&of_optimizer));
  RETURN_IF_ERROR(engine_->algorithm()->VisitState(&of_algorithm));
  if (steps_ >= 0 && steps_ < plan_->steps) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the state is damaged: it has ", steps_, " steps"));
}

absl::StatusOr<double> LoopWorker::EstimateInPlace() {
  double weight = 1;
  RETURN_IF_ERROR(engine_->algorithm()->Estimate(engine_->x(), &weight));
  return weight;
}

}  // namespace starling
