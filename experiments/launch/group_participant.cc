#include "experiments/launch/group_participant.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/launch/meeting_terms.h"
#include "experiments/record/origin/host.h"
#include "experiments/record/summary.h"

namespace starling {
namespace {

// Identities are compared before anybody knows whether the run has begun, and so whether it needs
// its starting weights.
absl::Status CheckSameFiles(const Plan& plan, const RunStart& start) {
  Fingerprints all = plan.fingerprints;
  if (start.step() == 0) all.insert(start.fingerprints().begin(), start.fingerprints().end());
  for (const auto& [name, fingerprint] : all) {
    const auto found = start.fingerprints().find(name);
    const bool both_have = found != start.fingerprints().end() && plan.fingerprints.count(name) > 0;
    if (both_have && found->second == fingerprint) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("on ", HostName(), " the contents of ", SubjectOf(name, plan.config),
                     " are not those that worker 0 has; all machines must have the same files"));
  }
  return absl::OkStatus();
}

}  // namespace

GroupParticipant::GroupParticipant(const Plan* plan, GroupOptions group, RunOptions options)
    : Participant(
          plan, [this] { return group_.open(disks_.get()); }, std::move(options)),
      group_(std::move(group)) {}

GroupParticipant::~GroupParticipant() { monitor_ = nullptr; }  // It may call OnFailure.

absl::Status GroupParticipant::Connect() {
  ASSIGN_OR_RETURN(backend_, MakeBackend(*plan_, options_.cores, group_.gathering));
  return absl::OkStatus();
}

absl::Status GroupParticipant::AgreeOnStart() {
  ProcessGroup* const group = backend_->processes();
  if (group != nullptr && group_.gathering == nullptr) RETURN_IF_ERROR(CheckAllFit(*plan_, group));
  if (group_.connected) RETURN_IF_ERROR(group_.connected(group));
  if (group != nullptr && group_.disk) {
    ASSIGN_OR_RETURN(disks_, RunDisks::Survey(plan_->config, group, *group_.disk));
  }
  ASSIGN_OR_RETURN(Output output, open_());
  if (disks_) RETURN_IF_ERROR(disks_->Propose(output.resume));  // A refusal writes nothing.
  output_ = std::move(output);
  if (disks_) RETURN_IF_ERROR(disks_->Open(output_.resume));
  MonitorOptions monitor;
  monitor.group = group;
  monitor.failed = [this](const absl::Status& reason) { OnFailure(reason); };
  RETURN_IF_ERROR(Begin(std::move(monitor)));
  return disks_ ? disks_->Commit(nullptr) : absl::OkStatus();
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
  const absl::Duration patience = absl::Seconds(plan_->config.mixing().timeout_seconds());
  ASSIGN_OR_RETURN(const auto starts, group->AllGather(start_.SerializeAsString(), patience));
  RunStart start;
  start.ParseFromString(starts[0]);
  if (disks_) RETURN_IF_ERROR(disks_->UseOwnPaths(&start));
  if (const RunDirectory* const kept = disks_ ? disks_->kept() : nullptr) {
    RETURN_IF_ERROR(BeginRecord(*plan_, *kept, disks_->resumed(), origin_));
  }
  if (group->process() == 0) {
    RETURN_IF_ERROR(CheckWriterStays(plan_->config.faults(), comm->rank(), start.step()));
  }
  RETURN_IF_ERROR(CheckSameFiles(*plan_, start));
  if (!start.run_directory().empty()) leads_directory_.set_value(start.run_directory());
  return TrainFrom(start, comm);
}

absl::Status GroupParticipant::Commit(const SavedStep& saved) {
  return disks_ ? disks_->Commit(&saved) : Participant::Commit(saved);
}

absl::StatusOr<RunResult> GroupParticipant::End(absl::Status status, RunResult result) {
  const RunDirectory* const kept = disks_ ? disks_->kept() : nullptr;
  if (disks_ && output_.directory == nullptr && status.ok()) status = disks_->End({}, "");
  if (Survives(status)) return status;
  if (kept != nullptr && !status.ok()) WriteFailure(*plan_, status, kept->path());
  if (kept != nullptr && status.ok()) {
    status = WriteManifest(*plan_, *kept, disks_->resumed(), origin_, /*ended=*/true);
  }
  ASSIGN_OR_RETURN(result, Participant::End(status, std::move(result)));
  if (disks_ && output_.directory != nullptr) {
    RETURN_IF_ERROR(disks_->End(result.status, SummaryJson(*plan_, result)));
  }
  return result;
}

}  // namespace starling
