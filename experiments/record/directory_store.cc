#include "experiments/record/directory_store.h"

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/record/checkpoints/go_back.h"

namespace starling {
namespace {

std::string SummaryPath(const std::string& run_directory) {
  return run_directory + "/summary.json";
}

void ReadHowItEnded(const std::string& run_directory, RunHead* head) {
  head->end = RunDirectory::EndAt(run_directory);
  head->status = RunStatus::kRunning;
  for (const RunStatus status : {RunStatus::kDone, RunStatus::kDiverged, RunStatus::kFailed}) {
    if (absl::StartsWith(head->end, RunStatusName(status))) head->status = status;
  }
  head->summary = head->end.empty() ? "" : ReadFile(SummaryPath(run_directory)).value_or("");
}

}  // namespace

absl::StatusOr<RunHead> DirectoryStore::Read() {
  RunHead head;
  ASSIGN_OR_RETURN(head.eras, ReadEras(path_));
  const CheckpointDirectory directory(path_);
  for (const int64_t step : directory.Steps()) {
    auto saved = ReadSavedStep(directory, step);
    // Passing over a checkpoint of a newer format would delete it.
    if (absl::IsFailedPrecondition(saved.status())) return saved.status();
    if (!saved.ok()) continue;
    head.checkpoints.push_back(*std::move(saved));
    break;
  }
  ReadHowItEnded(path_, &head);
  head.ends = ReadEnds(path_);
  return head;
}

absl::Status DirectoryStore::CheckSameEra(const RunHead* head) const {
  if (head == nullptr) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::vector<EraRecord> eras, ReadEras(path_));
  return eras.size() == head->eras.size() ? absl::OkStatus() : Superseded();
}

absl::Status DirectoryStore::BeginEra(const EraRecord& era, RunHead* head) {
  ASSIGN_OR_RETURN(const RunHead now, Read());
  if (now.eras.size() != head->eras.size() || now.latest_step() != head->latest_step()) {
    return Superseded();
  }
  RETURN_IF_ERROR(AppendEra(path_, era));
  if (now.latest_step() > era.step) {
    RETURN_IF_ERROR(GoBackTo(path_, era.step));
  }
  for (const auto& [worker, end] : now.ends) ForgetEnd(path_, worker);
  ASSIGN_OR_RETURN(*head, Read());
  head->eras.resize(now.eras.size() + 1);  // An era that began just now must fence this one.
  return absl::OkStatus();
}

absl::Status DirectoryStore::Commit(const SavedStep& saved, int keep, RunHead* head) {
  RETURN_IF_ERROR(CheckSameEra(head));
  RETURN_IF_ERROR(InstallAndPrune(saved, CheckpointDirectory(path_), keep));
  if (head != nullptr) head->checkpoints = {saved};
  return absl::OkStatus();
}

absl::Status DirectoryStore::End(RunStatus status, const std::string& summary, RunHead* head) {
  RETURN_IF_ERROR(CheckSameEra(head));
  absl::Status written = WriteFileAtomically(SummaryPath(path_), summary);
  written.Update(WriteFileAtomically(path_ + "/STATUS", absl::StrCat(RunStatusName(status), "\n")));
  if (head != nullptr) ReadHowItEnded(path_, head);
  return written;
}

absl::Status DirectoryStore::NoteEnd(int worker, const WorkerEnd& end) {
  return starling::NoteEnd(path_, worker, end);
}

}  // namespace starling
