// A process's part in a run of several, which a launcher has started or which have met
// (meeting_terms.h). The first one leads: it opens the output, writes the record and commits the
// checkpoints. A failure of one ends the run in all.
#ifndef EXPERIMENTS_LAUNCH_GROUP_PARTICIPANT_H_
#define EXPERIMENTS_LAUNCH_GROUP_PARTICIPANT_H_

#include <functional>
#include <future>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/gathering.h"
#include "experiments/launch/disks/run_disks.h"
#include "experiments/training/run/run.h"

namespace starling {

struct GroupOptions {
  Gathering* gathering = nullptr;  // who takes part, for backend "tcp"; not owned

  // Set in all processes or in none. With it they need not share a disk.
  std::optional<DiskPlace> disk;

  // Called in all processes once they have found each other. An error ends the run.
  std::function<absl::Status(ProcessGroup*)> connected;

  // Makes the output. The argument checks files on other disks, and is null if there are none.
  std::function<absl::StatusOr<Output>(RunDisks*)> open;

  // Called once if the run fails, as soon as this process knows why. Run returns much later, or
  // never, because a launcher may kill this process before that.
  std::function<void(const absl::Status& reason)> failed;
};

// All processes call Run, and all get the same status. Only the lead gets the whole result. On a
// backend with one process this is a plain Participant.
class GroupParticipant : public Participant {
 public:
  GroupParticipant(const Plan* plan, GroupOptions group, RunOptions options);
  ~GroupParticipant() override;

 protected:
  absl::Status Connect() override;
  absl::Status Agree() override;
  absl::StatusOr<TrainedState> Train(Communicator* comm) override;
  absl::Status Commit(const SavedStep& saved) override;
  absl::StatusOr<RunResult> End(absl::Status status, RunResult result) override;

  // Whether the run goes on after this failure, so that its directory must not say that it has
  // failed.
  virtual bool Survives(const absl::Status&) const { return false; }

  GroupOptions group_;

 private:
  absl::Status AgreeOnStart();
  void OnFailure(const absl::Status& reason);

  std::unique_ptr<RunDisks> disks_;            // null if all share a directory
  std::promise<std::string> leads_directory_;  // in other processes, once it is known
  const std::shared_future<std::string> told_ = leads_directory_.get_future().share();
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_GROUP_PARTICIPANT_H_
