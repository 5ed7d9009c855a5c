#include "optim/elastic_worker.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/item_stream.h"
#include "topology/repair.h"

namespace starling {
namespace {

// The kinds of a download's records.
constexpr char kStateItem = 's', kOuterStepItem = 'o', kLoopItem = 'l', kLastItem = 'z';

// All of a joiner's state but x.
absl::Status VisitTakenState(Engine* engine, StateVisitor* visitor) {
  Algorithm* const algorithm = engine->algorithm();
  if (algorithm->catch_up() != nullptr) return algorithm->catch_up()->VisitShared(visitor);
  if (!algorithm->facts().state_is_shared) return absl::OkStatus();
  RETURN_IF_ERROR(engine->optimizer()->VisitState(visitor));
  return algorithm->VisitState(visitor);
}

ElasticWorker::Loop::Part LastPartOf(Algorithm* algorithm) {
  using Part = ElasticWorker::Loop::Part;
  const bool shares = algorithm->catch_up() == nullptr && algorithm->facts().state_is_shared;
  return shares ? Part::kWithOptimizer : Part::kWithoutOptimizer;
}

}  // namespace

bool ElasticWorker::IsNeutral(const Faults::Change& change) const {
  return change.join().empty() && (topology_ == nullptr || change.lapse().empty()) &&
         absl::c_equal(change.worker(), membership_.living());
}

void ElasticWorker::Assume(absl::Span<const int> workers) {
  ++membership_.epoch;
  membership_.alive.assign(workers_, false);
  for (const int worker : workers) membership_.alive[worker] = true;
  earlier_ = std::move(repaired_);
  if (topology_ != nullptr && static_cast<int>(workers.size()) < workers_) {
    repaired_ = RepairTopology(*topology_, membership_.alive);
  }
  membership_.topology = repaired_ != nullptr ? repaired_.get() : topology_;
}

absl::Status ElasticWorker::SetMembers(const Faults::Change& change, Engine* engine) {
  Assume(change.worker());
  return engine->RestoreMembers(membership_);
}

absl::Status ElasticWorker::SendState(const StepAction::Transfer& transfer, Engine* engine,
                                      Loop* loop) {
  const bool catches_up = engine->algorithm()->catch_up() != nullptr;
  const auto give_of_loop = [&](char kind, Loop::Part part) -> absl::Status {
    ItemWriter writer(members_, transfer.worker, kind);
    RETURN_IF_ERROR(loop->Save(part, &writer));
    return writer.Finish();
  };
  if (transfer.begins) {
    ItemWriter state(members_, transfer.worker, kStateItem);
    if (!catches_up) RETURN_IF_ERROR(state.Visit("parameters", engine->x()));
    RETURN_IF_ERROR(VisitTakenState(engine, &state));
    RETURN_IF_ERROR(state.Finish());
    if (transfer.with_frozen) RETURN_IF_ERROR(give_of_loop(kLoopItem, Loop::Part::kFrozen));
  }
  if (!transfer.ends) return absl::OkStatus();
  RETURN_IF_ERROR(give_of_loop(kLastItem, LastPartOf(engine->algorithm())));
  return members_->Admit(transfer.worker);
}

absl::Status ElasticWorker::Load(char kind, StateVisitor* reader, Loop* loop) {
  ASSIGN_OR_RETURN(Engine * engine, loop->GetEngine(/*anew=*/false));
  CatchUp* const catch_up = engine->algorithm()->catch_up();
  if (kind == kLastItem && catch_up != nullptr) RETURN_IF_ERROR(catch_up->SetOut());
  if (kind == kLastItem) return loop->Load(LastPartOf(engine->algorithm()), reader);
  if (kind == kLoopItem) return loop->Load(Loop::Part::kFrozen, reader);
  if (kind == kOuterStepItem) return catch_up->RepeatOuterStep(reader);
  RETURN_IF_ERROR(loop->BeginDownload());
  if (catch_up == nullptr) RETURN_IF_ERROR(reader->Visit("parameters", engine->x()));
  membership_.epoch = 0;
  ASSIGN_OR_RETURN(engine, loop->GetEngine(/*anew=*/true));
  return VisitTakenState(engine, reader);
}

absl::StatusOr<std::optional<int64_t>> ElasticWorker::BeforeStep(
    int64_t step, const std::function<int64_t(int64_t)>& boundary_after, Loop* loop) {
  while (true) {
    ASSIGN_OR_RETURN(const StepAction action, RunNextAction(step, boundary_after(step), loop));
    if (action.kind == StepAction::kStep) return step;
    if (action.kind == StepAction::kLeave) return std::nullopt;
    if (action.kind == StepAction::kDownload) step = action.change->at_step();
  }
}

absl::StatusOr<StepAction> ElasticWorker::RunNextAction(int64_t step, int64_t boundary,
                                                        Loop* loop) {
  while (true) {
    ASSIGN_OR_RETURN(StepAction action, members_->Next(step, boundary));
    if (action.kind == StepAction::kStep || action.kind == StepAction::kLeave) return action;
    ASSIGN_OR_RETURN(Engine * engine, loop->GetEngine(/*anew=*/false));
    RETURN_IF_ERROR(engine->Quiesce());
    if (action.kind == StepAction::kRequestJoin) {
      ASSIGN_OR_RETURN(JoinState join_state, loop->Describe());
      join_state.step = step;
      members_->RequestJoin(join_state);
    } else if (action.kind == StepAction::kChange) {
      if (!IsNeutral(*action.change)) RETURN_IF_ERROR(SetMembers(*action.change, engine));
      for (const StepAction::Transfer& transfer : action.transfers)
        RETURN_IF_ERROR(SendState(transfer, engine, loop));
      return action;
    } else if (action.kind == StepAction::kDownload) {
      for (ItemReader reader(members_);;) {
        ASSIGN_OR_RETURN(const std::optional<char> kind, reader.NextRecord());
        if (!kind) break;
        const absl::Status status = Load(*kind, &reader, loop);
        if (!reader.is_cut_short()) RETURN_IF_ERROR(status);
      }
      ASSIGN_OR_RETURN(action.change, members_->Enter());
      if (action.change == nullptr) continue;
      ASSIGN_OR_RETURN(engine, loop->GetEngine(/*anew=*/false));
      RETURN_IF_ERROR(SetMembers(*action.change, engine));
      return action;
    }
  }
}

absl::Status ElasticWorker::OnOuterStep(Algorithm* algorithm) {
  for (const int worker : members_->Downloaders()) {
    ItemWriter visitor(members_, worker, kOuterStepItem);
    RETURN_IF_ERROR(algorithm->catch_up()->ShowOuterStep(&visitor));
    RETURN_IF_ERROR(visitor.Finish());
  }
  return absl::OkStatus();
}

}  // namespace starling
