#include "experiments/training/history/replay_trainer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "comm/live/member_communicator.h"
#include "comm/live/replayed_members.h"
#include "core/status.h"
#include "experiments/training/history/elastic_trainer.h"

namespace starling {
namespace {

class ReplayTrainer final : public ElasticTrainer {
 public:
  // `first` has the members with which the changes that are still to come begin, and from when.
  ReplayTrainer(const Plan* plan, Communicator* comm, Members* members, Monitor* monitor,
                const RunStart& start, CommitStep commit, const Faults::Change& first)
      : ElasticTrainer(plan, comm, members, monitor, start, std::move(commit)),
        first_step_(first.at_step()),
        first_members_(first.worker().begin(), first.worker().end()) {}

 private:
  absl::StatusOr<TrainedState> RunSteps() override {
    RETURN_IF_ERROR(Build());
    const bool is_in = absl::c_linear_search(first_members_, comm_->rank());
    int64_t step = first_step_;
    if (agenda_.applied > 0 || plan_->eras.size() == 1) {
      RETURN_IF_ERROR(RestoreMembers(first_members_, agenda_.applied > 0));
      if (is_in) RETURN_IF_ERROR(checkpointer_->Restore(/*was_there=*/true));
    } else {
      RETURN_IF_ERROR(Join());
      ASSIGN_OR_RETURN(const int64_t reached, Steps(start_.step(), first_step_));
      if (reached < 0 ? is_in : reached < first_step_) return EndEarly(reached, is_in);
      agenda_.examined = agenda_.saved = step;
      attendance_ = nullptr;
      AssumeMembers(first_members_);
    }
    return Repeat(step);
  }

  // The run stops while faults.leave still holds.
  absl::StatusOr<TrainedState> EndEarly(int64_t step, bool is_in) {
    TrainedState state;
    if (step >= 0) {
      RETURN_IF_ERROR(attendance_->Dismiss(step));
      ASSIGN_OR_RETURN(state, Conclude(step));
    }
    members_->Leave(/*waits=*/true);
    if (!is_in) RETURN_IF_ERROR(RunNextAction(&step, /*may_step=*/true).status());
    return state;
  }

  absl::StatusOr<TrainedState> Repeat(int64_t step) {
    const auto& changes = plan_->config.faults().change();
    for (;;) {
      const int next = static_cast<int>(agenda_.applied);
      const bool changes_first = next < changes.size() && changes[next].at_step() == step &&
                                 changes[next].precedes_evaluation();
      if (!changes_first) RETURN_IF_ERROR(CatchUpOnDuties(step));
      ASSIGN_OR_RETURN(const StepAction action, RunNextAction(&step, /*may_step=*/true));
      if (action.kind == StepAction::kLeave) return TrainedState();
      if (action.change != nullptr) {
        ++agenda_.applied;
        continue;
      }
      if (step >= plan_->steps || ends_at_target_ || !monitor_->Enter(comm_->rank(), step)) break;
      ASSIGN_OR_RETURN(step, Lap(step));
    }
    members_->Leave(/*waits=*/true);
    return Conclude(step);
  }

  const int64_t first_step_;
  const std::vector<int> first_members_;
};

}  // namespace

absl::StatusOr<TrainedState> TrainByHistory(const Plan* plan, Communicator* world, Monitor* monitor,
                                            const RunStart& start, const std::vector<int>& writers,
                                            CommitStep commit) {
  const auto refusal = [](const auto&... why) {
    return absl::InvalidArgumentError(absl::StrCat("faults.change cannot be repeated ", why...));
  };
  const auto& changes = plan->config.faults().change();
  const int applied = start.changes_applied();
  const Era& last_era = plan->eras.back();
  if (const std::string obstacle = ObstacleToLiveMembers(*plan); !obstacle.empty()) {
    return refusal("with ", obstacle);
  }
  if (monitor->has_processes() || world->place() == Place::kVirtual) {
    return refusal("by several processes, or without numbers; use backend \"threads\"");
  }
  if (last_era.begin > changes[0].at_step()) return refusal("before a faults.leave");
  if (applied > changes.size()) return refusal("from a checkpoint that has seen more of them");

  Faults history;
  Faults::Change& first = *history.add_change();
  first.set_at_step(std::max(start.step(), last_era.begin));
  const std::vector<int> workers = applied > 0 ? writers : last_era.membership.living();
  first.mutable_worker()->Add(workers.begin(), workers.end());
  history.mutable_change()->Add(changes.begin() + applied, changes.end());
  ASSIGN_OR_RETURN(const auto members,
                   MakeReplayedMembers(history, world, /*shard=*/0, /*has_started=*/true));
  MemberCommunicator comm(world->rank(), world->size(), world->workers_per_node(), members.get(),
                          world);
  return ReplayTrainer(plan, &comm, members.get(), monitor, start, std::move(commit),
                       history.change(0))
      .Run();
}

}  // namespace starling
