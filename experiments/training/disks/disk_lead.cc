#include "experiments/training/disks/disk_lead.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "comm/processes/names.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/era_log.h"
#include "experiments/training/disks/disk_files.h"
#include "glog/logging.h"

namespace starling {
namespace {

DiskRequest::Saved AsMessage(const SavedStep& step) {
  DiskRequest::Saved saved;
  saved.set_manifest(step.text);
  saved.set_record(step.record);
  return saved;
}

}  // namespace

DiskLead::DiskLead(ProcessGroup* group, DiskPlace place, absl::Duration patience)
    : group_(group),
      place_(std::move(place)),
      link_(group, patience),
      copier_(&link_, place_.directory) {
  if (!place_.are_sites) return;
  std::vector<int> keepers;
  for (int process = 1; process < group_->processes(); ++process) {
    keeper_of_[process] = process;
    keepers.push_back(process);
  }
  link_.SetKeepers(std::move(keepers));
}

absl::Status DiskLead::Survey() {
  if (place_.are_sites) return absl::OkStatus();
  std::vector<int> others;
  for (int process = 1; process < group_->processes(); ++process) others.push_back(process);
  ASSIGN_OR_RETURN(const std::string word, RandomWord());
  const DiskMark mark(place_.directory, word, 0);
  if (!mark.exists()) return absl::OkStatus();  // Making the run directory fails, and says why.
  DiskRequest request;
  request.mutable_look()->set_directory(place_.directory);
  request.mutable_look()->set_word(word);
  ASSIGN_OR_RETURN(DiskLink::Replies replies, link_.Ask(ToEach(others, request)));
  others.clear();
  for (const auto& [process, reply] : replies) {
    if (reply.keeper() != 0) others.push_back(process);
  }
  request.mutable_find_keeper();
  ASSIGN_OR_RETURN(replies, link_.Ask(ToEach(others, request)));
  std::vector<int> keepers;
  for (const auto& [process, reply] : replies) {
    if (reply.keeper() == 0) continue;
    keeper_of_[process] = reply.keeper() < 0 ? process : reply.keeper();
    if (keeper_of_[process] == process) keepers.push_back(process);
  }
  link_.SetKeepers(std::move(keepers));
  return absl::OkStatus();
}

std::vector<int> DiskLead::WorkersOnOtherDisks() const {
  std::vector<int> workers;
  workers.reserve(keeper_of_.size());
  for (const auto& [process, keeper] : keeper_of_) workers.push_back(group_->workers()[process]);
  return workers;
}

absl::Status DiskLead::Check(const CheckpointManifest& manifest) {
  const DiskFiles source(place_.source);
  CheckpointManifest own = manifest;  // with the files on the lead's disk
  own.checksums.clear();
  DiskLink::Requests requests;
  for (int process = 0; process < group_->processes(); ++process) {
    const auto file = manifest.checksums.find(WorkerFile(group_->workers()[process]));
    if (file == manifest.checksums.end()) continue;  // It was away.
    if (keeper_of_.count(process) == 0) {
      own.checksums.insert(*file);
    } else {
      requests[process] = CheckRequest(DiskFileOf(file->first, manifest.step), file->second);
    }
  }
  const auto record = manifest.checksums.find(kRecordFile);
  if (record != manifest.checksums.end()) own.checksums.insert(*record);
  RETURN_IF_ERROR(CheckpointDirectory(place_.source).CheckFiles(own));
  RETURN_IF_ERROR(link_.Ask(std::move(requests)).status());
  for (const auto& [name, checksum] : FrozenFiles(manifest)) {
    const absl::Status here = source.Check(DiskFileOf(name), checksum);
    if (place_.source != place_.directory) {  // Nothing is copied into another run.
      RETURN_IF_ERROR(here);
      RETURN_IF_ERROR(
          link_.Ask(ToEach(link_.keepers(), CheckRequest(DiskFileOf(name), checksum))).status());
    } else if (!here.ok()) {
      ASSIGN_OR_RETURN(const std::vector<int> lacking, copier_.Lacking(DiskFileOf(name), checksum));
      if (lacking == link_.keepers()) return here;
    }
  }
  return absl::OkStatus();
}

absl::Status DiskLead::Propose(const CheckpointManifest* resumed) {
  if (place_.source != place_.directory) return absl::OkStatus();
  DiskRequest request;
  request.mutable_propose()->set_step(resumed == nullptr ? -1 : resumed->step);
  for (const CheckpointMark& mark : MarksIn(CheckpointDirectory(place_.directory))) {
    (*request.mutable_propose()->mutable_known())[mark.step] = mark.state;
  }
  return link_.Ask(ToEach(link_.keepers(), request)).status();
}

absl::Status DiskLead::Open(const CheckpointManifest* resumed) {
  if (!has_other_disks()) return absl::OkStatus();
  const bool continues = resumed != nullptr && place_.source == place_.directory;
  DiskRequest request;
  request.mutable_open()->set_continues(continues);
  if (resumed != nullptr) {
    ASSIGN_OR_RETURN(const SavedStep saved,
                     ReadSavedStep(CheckpointDirectory(place_.source), resumed->step));
    *request.mutable_open()->mutable_resumed() = AsMessage(saved);
  }
  // The others first, since they remove the empty directories of their marks.
  std::vector<int> guests;
  for (const auto& [process, keeper] : keeper_of_) {
    if (process != keeper) guests.push_back(process);
  }
  RETURN_IF_ERROR(link_.Ask(ToEach(guests, request)).status());
  request.mutable_open()->set_keeps(true);
  RETURN_IF_ERROR(link_.Ask(ToEach(link_.keepers(), request)).status());
  if (!continues) return absl::OkStatus();

  const auto wrote = [&](int process) {
    return resumed->checksums.count(WorkerFile(group_->workers()[process])) > 0;
  };
  const auto donor = absl::c_find_if(link_.keepers(), wrote);
  if (!wrote(0) && donor != link_.keepers().end()) {
    request.mutable_describe_logs();
    ASSIGN_OR_RETURN(const DiskReply logs, link_.AskOne(*donor, request));
    for (const FileBlocks& log : logs.files()) {
      // The lead has just added its own era.
      if (log.file().name() != kEraFile) RETURN_IF_ERROR(copier_.Fetch(*donor, log));
    }
  }
  for (const auto& [name, checksum] : FrozenFiles(*resumed)) {
    RETURN_IF_ERROR(copier_.Spread(DiskFileOf(name), checksum));
  }
  return absl::OkStatus();
}

void DiskLead::Announce(const SavedStep& saved, int keep) {
  if (link_.keepers().empty()) return;
  DiskRequest request;
  *request.mutable_commit() = AsMessage(saved);
  request.mutable_commit()->set_keep(keep);
  link_.TellKeepers(request);
}

void DiskLead::End(RunStatus status, const std::string& summary) {
  if (link_.keepers().empty()) return;
  const auto warn = [](const absl::Status& problem) {
    LOG_IF(WARNING, !problem.ok()) << "a copy of the run is incomplete: " << problem.message();
  };
  // Each keeper has written the average itself, unless it has another stage or was away.
  const CheckpointDirectory checkpoints(place_.directory);
  const std::vector<int64_t> steps = checkpoints.Steps();
  const auto last = checkpoints.ReadManifest(steps.empty() ? 0 : steps[0]);
  if (last.ok() && !AverageFiles(*last).empty()) {
    std::vector<std::string> names = AverageFiles(*last);
    for (const auto& [name, checksum] : FrozenFiles(*last)) names.push_back(name);
    absl::Status spread;
    for (const std::string& name : names) {
      if (spread.ok())
        spread = copier_.Spread(DiskFileOf(name, last->step), last->checksums.at(name));
    }
    warn(spread);
  }
  warn(SendLogs());
  DiskRequest request;
  request.mutable_end()->set_status(static_cast<int>(status));
  request.mutable_end()->set_summary(summary);
  link_.TellKeepers(request);
}

}  // namespace starling
