#include "experiments/fault_tolerance/live_trainer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "data/parts/joined.h"
#include "experiments/record/summary.h"

namespace starling {
namespace {

constexpr int64_t kSnapshotSteps = 4096;  // bounds the journals where checkpoints are rare
constexpr char kInitFromField[] = "train.init_from";

absl::Status DroppedError() {
  return absl::AbortedError("the others have continued without this worker");
}

}  // namespace

LiveTrainer::LiveTrainer(const ElasticJob* job, MembershipSession* session, Communicator* comm,
                         LiveMonitor* monitor, LiveRecord* record, RunStart start,
                         CommitStep commit, std::optional<std::vector<int>> writers)
    : ElasticTrainer(job->plan(), comm, session->members(), monitor, std::move(start),
                     std::move(commit)),
      job_(*job),
      agent_(session->agent()),
      live_monitor_(monitor),
      record_(record),
      has_state_(writers.has_value()),
      saved_step_(start_.source().empty() ? -1 : start_.step()) {
  if (writers) run_.mutable_member()->Add(writers->begin(), writers->end());
  if (const auto& resume = record->resume()) {
    for (const std::string& change : resume->manifest.changes) run_.add_accepted(change);
  }
}

absl::Status LiveTrainer::VisitRun(StateVisitor* visitor) {
  Plan* const plan = job_.plan();
  *run_.mutable_faults() = plan->config.faults();
  if (plan->config.train().has_init_from()) {
    run_.set_init_from(plan->config.train().init_from());
    run_.set_init_from_fingerprint(plan->fingerprints[kInitFromField]);
  }
  // A worker that was to join may be made a donor if all members are lost, and has loaded nothing.
  if (!has_state_ && members_->IsMember()) {
    members_->Leave(/*waits=*/false);
    return DroppedError();
  }
  std::string bytes = run_.SerializeAsString();
  RETURN_IF_ERROR(visitor->VisitBytes("run", &bytes));
  run_.ParseFromString(bytes);
  return absl::OkStatus();
}

void LiveTrainer::Annotate(CheckpointManifest* manifest) {
  ElasticTrainer::Annotate(manifest);
  manifest->changes = {run_.accepted().begin(), run_.accepted().end()};
}

absl::Status LiveTrainer::NoteChange(bool joins) {
  Plan* const plan = job_.plan();
  if (joins) {
    has_state_ = true;
    if (run_.faults().ByteSizeLong() > 0) SetFaults(run_.faults(), plan);
    if (run_.has_init_from() && !plan->config.train().has_init_from()) {
      plan->config.mutable_train()->set_init_from(run_.init_from());
      plan->fingerprints[kInitFromField] = run_.init_from_fingerprint();
    }
    RETURN_IF_ERROR(record_->Join({run_.accepted().begin(), run_.accepted().end()}));
    job_.stopper->set_can_end_now(false);
  }
  const live::Entry& entry = agent_->EntryOf(agent_->LastApplied());
  Faults::Change change = entry.change();
  change.clear_lost();  // The entry of a start does not know who wrote the checkpoint.
  for (const int worker : run_.member()) {
    const auto is_it = [worker](const Faults::Change::Join& join) {
      return join.worker() == worker;
    };
    if (!IsMemberBy(entry, worker) || absl::c_any_of(change.join(), is_it)) change.add_lost(worker);
  }
  *run_.mutable_member() = change.worker();
  if (plan->topology == nullptr) change.clear_lapse();
  // Members count their gossip from the last start, and a replay from the last recorded change.
  for (Faults::Change::Lapse& lapse : *change.mutable_lapse()) {
    lapse.set_after(std::max(lapse.after(), ExchangeNumbers::FirstOf(run_.first_round())));
  }
  if (agenda_.examined < change.at_step()) change.set_precedes_evaluation(true);
  const bool is_recorded = change.lost_size() + change.join_size() + change.lapse_size() > 0;
  if (is_recorded) {
    *plan->config.mutable_faults()->add_change() = change;
    ++agenda_.applied;
    run_.clear_first_round();
  } else if (entry.starts_run() && change.at_step() < plan->steps) {
    run_.set_first_round(StepInfoOf(*plan, change.at_step(), plan->steps, engine_->lr()).round);
  }
  record_->Note(change, entry.starts_run(), is_recorded, leavers_);

  leavers_.clear();
  for (const int worker : change.worker()) {
    const auto wish = entry.wish().find(worker);
    if (wish == entry.wish().end()) continue;
    if (static_cast<StopReason>(wish->second - 1) == StopReason::kSiteLeaves) {
      leavers_.insert(worker);
    } else if (!run_.has_stop()) {
      run_.set_stop(wish->second - 1);
    }
  }
  if (!run_.has_stop() && static_cast<int>(leavers_.size()) == change.worker_size()) {
    run_.set_stop(static_cast<int>(StopReason::kRequested));
  }
  return absl::OkStatus();
}

absl::Status LiveTrainer::Collect(int64_t step) {
  RecordHello own;
  own.set_is_changing(agent_->IsChanging());
  if (const absl::Status failure = source_->failure(); !failure.ok()) {
    own.set_code(static_cast<int>(failure.code()));
    own.set_error(absl::StrCat("worker ", comm_->rank(), ": ",
                               WithoutExamples(*plan_->dataset, failure).message()));
  }
  *own.mutable_totals() = TotalsOf(*comm_, meter_.Take());
  return record_->Collect(step, std::move(own), &collectives_);
}

absl::Status LiveTrainer::ReplicateSnapshot(int64_t step, RecordSnapshot snapshot) {
  snapshot.set_saved_step(saved_step_);
  snapshot.set_every_steps(checkpointer_->every_steps());
  RETURN_IF_ERROR(record_->ReplicateSnapshot(step, &snapshot, &collectives_));
  saved_step_ = snapshot.saved_step();
  checkpointer_->Adopt(saved_step_, snapshot.every_steps(), step);
  if (snapshot.has_end()) end_ = snapshot.end();
  return absl::OkStatus();
}

absl::Status LiveTrainer::Save(int64_t step, Checkpointer::When when) {
  if (step == saved_step_ && when == Checkpointer::When::kOnTheWay) return absl::OkStatus();
  // No checkpoint may hold an exchange that a change has cut off, before its history has the
  // change.
  RETURN_IF_ERROR(engine_->Quiesce());
  RETURN_IF_ERROR(Collect(step));
  RETURN_IF_ERROR(Trainer::Save(step, when));
  return members_->IsMember() ? ReplicateSnapshot(step) : DroppedError();
}

absl::StatusOr<TrainedState> LiveTrainer::Finish(int64_t step) {
  if (run_.has_stop()) live_monitor_->Stop(static_cast<StopReason>(run_.stop()));
  ASSIGN_OR_RETURN(const TrainedState state, Conclude(step));
  RETURN_IF_ERROR(Collect(step));
  RETURN_IF_ERROR(record_->failure());
  RecordSnapshot snapshot;
  if (collectives_.leads()) {
    RETURN_IF_ERROR(monitor_->Flush());
    RunResult result = monitor_->Result();
    state.AddTo(&result);
    // The loss that was not finite may have been lost with a coordinator.
    if (run_.stop() == static_cast<int>(StopReason::kDiverged))
      result.status = RunStatus::kDiverged;
    if (result.status == RunStatus::kDiverged) result.message += WayOn(job_.place.directory);
    result.lost_workers = LostWorkers(record_->eras());
    snapshot.mutable_end()->set_status(static_cast<int>(result.status));
    snapshot.mutable_end()->set_summary(SummaryJson(*plan_, result));
  }
  RETURN_IF_ERROR(ReplicateSnapshot(step, std::move(snapshot)));
  return state;
}

absl::StatusOr<std::optional<TrainedState>> LiveTrainer::AfterAction(int64_t step,
                                                                     bool has_changed) {
  if (has_changed && agent_->origin().parting() == live::Origin::LEFT) {
    if (step >= plan_->steps || ends_at_target_) {  // One site's model is not the run's result.
      members_->Leave(/*waits=*/false);
      return DroppedError();
    }
    RETURN_IF_ERROR(NoteSavingAlone(job_.place.directory, step));
  }
  if (has_changed || step % kSnapshotSteps == 0) {
    RETURN_IF_ERROR(Collect(step));
    RETURN_IF_ERROR(ReplicateSnapshot(step));
  }
  RETURN_IF_ERROR(CatchUpOnDuties(step));
  if (step >= plan_->steps || ends_at_target_ || run_.has_stop()) return Finish(step);
  const bool are_too_few = static_cast<int>(collectives_.members().size()) < job_.min_workers();
  if (leavers_.empty() && !are_too_few) return std::nullopt;
  ASSIGN_OR_RETURN(const bool diverged, AnyDiverged());
  using When = Checkpointer::When;
  if (!diverged) RETURN_IF_ERROR(Save(step, leavers_.empty() ? When::kOnTheWay : When::kAtTheEnd));
  if (leavers_.count(comm_->rank()) == 0) return std::nullopt;
  live_monitor_->Stop(StopReason::kSiteLeaves);
  return TrainedState();
}

absl::StatusOr<TrainedState> LiveTrainer::RunSteps() {
  RETURN_IF_ERROR(Build());
  if (has_state_) {
    const Faults& faults = plan_->config.faults();
    RETURN_IF_ERROR(RestoreMembers({run_.member().begin(), run_.member().end()},
                                   faults.leave_size() + faults.change_size() > 0));
    RETURN_IF_ERROR(checkpointer_->RestoreAlone());
  }
  int64_t step = has_state_ ? start_.step() : INT64_MAX - 1;
  for (bool may_step = false;;) {
    ASSIGN_OR_RETURN(const StepAction action, RunNextAction(&step, may_step));
    if (!has_state_ && action.kind != StepAction::kDownload) members_->Leave(/*waits=*/false);
    if (!members_->IsMember()) return DroppedError();
    if (action.change != nullptr) {
      RETURN_IF_ERROR(NoteChange(/*joins=*/action.kind == StepAction::kDownload));
    } else {
      monitor_->Enter(comm_->rank(), step);  // which looks at train.max_seconds
      ASSIGN_OR_RETURN(step, Lap(step));
    }
    const auto ended = AfterAction(step, /*has_changed=*/action.change != nullptr);
    if (ended.ok() && *ended) return **ended;
    average_->Release();
    const bool is_cut_short =
        record_->awaits_change() ||
        collectives_.counted() < static_cast<int64_t>(collectives_.members().size());
    if (!is_cut_short) RETURN_IF_ERROR(ended.status());
    may_step = ended.ok() && leavers_.empty();
  }
}

}  // namespace starling
