#include "experiments/training/history/elastic_trainer.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "comm/streams.h"
#include "core/status.h"
#include "experiments/plan/compatibility/compatibility.h"
#include "experiments/training/peer_pickles.h"

namespace starling {

std::string ObstacleToLiveMembers(const Plan& plan) {
  const auto obstacle = ObstacleToLiveMembers(plan.config, plan.facts, plan.conditions);
  if (obstacle) return obstacle->message;
  return plan.dataset != nullptr && plan.reads_together() ? "features on other workers" : "";
}

int ChangesAppliedIn(const CheckpointManifest& manifest, const Faults& faults) {
  const auto position = manifest.metrics.find(kHistoryPosition);
  int applied = 0;
  if (position != manifest.metrics.end() && absl::SimpleAtoi(position->second, &applied)) {
    return applied;
  }
  const auto is_before = [&](const auto& change) { return change.at_step() < manifest.step; };
  return static_cast<int>(absl::c_count_if(faults.change(), is_before));
}

std::vector<int> WritersOf(const CheckpointManifest& manifest) {
  std::vector<int> writers;
  for (int worker = 0; worker < manifest.workers; ++worker) {
    if (manifest.checksums.count(WorkerFile(worker)) > 0) writers.push_back(worker);
  }
  return writers;
}

ElasticTrainer::ElasticTrainer(const Plan* plan, Communicator* comm, Members* members,
                               Monitor* monitor, RunStart start, CommitStep commit)
    : Trainer(plan, comm, monitor, std::move(start), std::move(commit)),
      agenda_{start_.step(), start_.step(), start_.changes_applied()},
      members_(members),
      elastic_(members, comm->size(), plan->topology.get()),
      target_counts_(comm, absl::InfiniteDuration(), kTargetCountStream) {
  in_steps_ = &target_counts_;
}

void ElasticTrainer::Equip(Engine::Parts* parts) {
  parts->worker.on_outer_step = [this, algorithm = parts->algorithm.get()] {
    return elastic_.OnOuterStep(algorithm);
  };
}

void ElasticTrainer::Annotate(CheckpointManifest* manifest) {
  if (agenda_.applied > 0) manifest->metrics[kHistoryPosition] = absl::StrCat(agenda_.applied);
}

void ElasticTrainer::AssumeMembers(const std::vector<int>& workers) {
  collectives_.SetMembers(workers);
  elastic_.Assume(workers);
}

absl::Status ElasticTrainer::RestoreMembers(const std::vector<int>& workers, bool have_changed) {
  AssumeMembers(workers);
  return have_changed ? engine_->RestoreMembers(elastic_.membership()) : absl::OkStatus();
}

absl::StatusOr<StepAction> ElasticTrainer::RunNextAction(int64_t* step, bool may_step) {
  ASSIGN_OR_RETURN(StepAction action,
                   elastic_.RunNextAction(*step, may_step ? *step + 1 : *step, &loop_));
  if (action.change == nullptr) return action;
  *step = action.change->at_step();
  collectives_.SetMembers(elastic_.membership().living());
  return action;
}

absl::Status ElasticTrainer::CatchUpOnDuties(int64_t step) {
  if (step == plan_->steps) return absl::OkStatus();  // Conclude follows.
  absl::Status status = Examine(agenda_.examined, step);
  if (status.ok()) {
    agenda_.examined = step;
    status = SaveIfDue(agenda_.saved, step);
  }
  if (status.ok()) agenda_.saved = step;
  average_->Release();
  return status;
}

absl::Status ElasticTrainer::VisitPart(bool frozen, StateVisitor* visitor) {
  Model* const model = model_.parts.model.get();
  // In a replay all workers have the same frozen weights, and threads share their memory.
  if (frozen) return start_.is_live() ? model->VisitFrozen(visitor) : absl::OkStatus();
  RETURN_IF_ERROR(visitor->Visit("agenda", {&agenda_, sizeof(agenda_), DType::kByte}));
  RETURN_IF_ERROR(visitor->Visit("at_target", {&ends_at_target_, 1, DType::kByte}));
  RETURN_IF_ERROR(model->VisitState(visitor));
  return VisitRun(visitor);
}

absl::StatusOr<Engine*> ElasticTrainer::Loop::GetEngine(bool anew) {
  RETURN_IF_ERROR(trainer->ReportLastStep());
  if (anew) RETURN_IF_ERROR(trainer->engine_->Restart());
  return trainer->engine_.get();
}

absl::StatusOr<JoinState> ElasticTrainer::Loop::Describe() {
  return absl::AbortedError("the others have continued without this worker");
}

absl::Status ElasticTrainer::Loop::Save(Part part, StateVisitor* writer) {
  return trainer->VisitPart(part == Part::kFrozen, writer);
}

absl::Status ElasticTrainer::Loop::Load(Part part, StateVisitor* reader) {
  PeerPickleMarker marker(reader);
  return trainer->VisitPart(part == Part::kFrozen, trainer->start_.is_live() ? &marker : reader);
}

}  // namespace starling
