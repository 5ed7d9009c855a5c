#include "experiments/launch/group_participant.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/record/origin/host.h"
#include "experiments/record/summary.h"
#include "experiments/training/run/run_start.h"

namespace starling {
namespace {

// Checks that this process has read the same files as the lead, whose start is `start`. On another
// machine something else may lie under the same path.
absl::Status CheckSameFiles(const Plan& plan, const RunStart& start) {
  for (const auto& [name, fingerprint] : plan.fingerprints) {
    const auto found = start.fingerprints().find(name);
    if (found != start.fingerprints().end() && found->second == fingerprint) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("on ", HostName(), " the contents of ", SubjectOf(name, plan.config),
                     " are not those that worker 0 has; all machines must have the same files"));
  }
  return absl::OkStatus();
}

}  // namespace

GroupParticipant::GroupParticipant(const Plan* plan, GroupOptions group, RunOptions options)
    : Participant(
          plan, [this] { return group_.open(disks_->several()); }, std::move(options)),
      group_(std::move(group)) {}

GroupParticipant::~GroupParticipant() { monitor_ = nullptr; }  // It may call OnFailure.

absl::Status GroupParticipant::Connect() {
  ASSIGN_OR_RETURN(backend_, MakeBackend(*plan_, options_.cores, group_.gathering));
  disks_.emplace(plan_->config, backend_->processes(), group_.disk);
  return absl::OkStatus();
}

absl::Status GroupParticipant::AgreeOnStart() {
  if (group_.connected) RETURN_IF_ERROR(group_.connected(backend_->processes()));
  RETURN_IF_ERROR(disks_->Survey());
  ASSIGN_OR_RETURN(Output output, open_());
  RETURN_IF_ERROR(disks_->Propose(output.resume));  // A refusal writes nothing.
  output_ = std::move(output);
  RETURN_IF_ERROR(disks_->Open(output_.resume));
  MonitorOptions monitor;
  monitor.group = backend_->processes();
  monitor.failed = [this](const absl::Status& reason) { OnFailure(reason); };
  RETURN_IF_ERROR(Begin(std::move(monitor)));
  start_.set_own_disks(disks_->several() != nullptr);
  return disks_->SendLogs();
}

absl::Status GroupParticipant::Agree() {
  absl::Status status = AgreeOnStart();
  if (status.ok() || backend_->processes() == nullptr) return status;
  group_.failed(status);  // now, because telling the others can take seconds
  (void)backend_->Run([&](Communicator*) { return status; });
  return status;
}

void GroupParticipant::OnFailure(const absl::Status& reason) {
  if (Survives(reason)) return group_.failed(reason);
  if (const RunDirectory* const directory = output_.directory.get()) {
    const absl::Status told = WithWayOn(reason, directory->path());
    WriteFailure(*plan_, told, directory->path());
    return group_.failed(told);
  }
  // If the lead is lost, the others record the failure in its place, all of them, because any may
  // have been lost with it.
  const bool is_told = told_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  if (is_told && backend_->processes()->lead_is_lost()) WriteFailure(*plan_, reason, told_.get());
  group_.failed(reason);
}

absl::StatusOr<TrainedState> GroupParticipant::Train(Communicator* comm) {
  ProcessGroup* const group = backend_->processes();
  if (group == nullptr) return Participant::Train(comm);
  ASSIGN_OR_RETURN(RunStart start, ShareStart(start_, group->workers(), comm));
  RETURN_IF_ERROR(disks_->UseOwnPaths(&start));
  if (const RunDirectory* const kept = disks_->kept()) {
    RETURN_IF_ERROR(BeginRecord(*plan_, *kept, disks_->resumed(), origin_));
  }
  RETURN_IF_ERROR(CheckSameConfig(plan_->config, start.step() > 0, group->workers(), comm));
  if (group->process() == 0) {
    RETURN_IF_ERROR(CheckWriterStays(plan_->config.faults(), comm->rank(), start.step()));
  }
  RETURN_IF_ERROR(CheckSameFiles(*plan_, start));
  if (!start.run_directory().empty()) leads_directory_.set_value(start.run_directory());
  return TrainFrom(start, comm);
}

absl::Status GroupParticipant::Commit(const SavedStep& saved) {
  RETURN_IF_ERROR(disks_->SendLogs());
  RETURN_IF_ERROR(Participant::Commit(saved));
  disks_->Announce(saved);
  return absl::OkStatus();
}

absl::StatusOr<RunResult> GroupParticipant::End(absl::Status status, RunResult result) {
  const RunDirectory* const kept = monitor_ == nullptr ? nullptr : disks_->kept();
  if (kept != nullptr && status.ok()) status = disks_->AwaitEnd();
  if (Survives(status)) return status;
  if (kept != nullptr && !status.ok()) WriteFailure(*plan_, status, kept->path());
  if (kept != nullptr && status.ok()) {
    status = WriteManifest(*plan_, *kept, disks_->resumed(), origin_, /*ended=*/true);
  }
  ASSIGN_OR_RETURN(result, Participant::End(status, std::move(result)));
  if (output_.directory != nullptr) disks_->End(result.status, SummaryJson(*plan_, result));
  return result;
}

}  // namespace starling
