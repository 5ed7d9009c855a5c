#include "experiments/training/disks/disk_follower.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/processes/lost_lead.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/checkpoints/saved_step.h"
#include "glog/logging.h"

namespace starling {
namespace {

absl::StatusOr<SavedStep> StepOf(const DiskRequest::Saved& saved) {
  return ParseSavedStep(saved.manifest(), saved.record(), "the lead's manifest");
}

absl::Status LeadHasGone() { return LostLeadError("the lead has gone before it recorded the end"); }

}  // namespace

DiskFollower::DiskFollower(ProcessGroup* group, DiskPlace place, absl::Duration patience)
    : group_(group), place_(std::move(place)), files_(place_.directory), patience_(patience) {
  thread_ = std::thread([this] { Serve(); });
  group_->ListenAsRecord([this](int, const std::string& bytes) {
    DiskRequest request;
    if (!request.ParseFromString(bytes)) return;
    const std::lock_guard<std::mutex> lock(mutex_);
    requests_.push_back(std::move(request));
    changed_.notify_all();
  });
}

DiskFollower::~DiskFollower() {
  group_->ListenAsRecord(nullptr);
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    closing_ = true;
    changed_.notify_all();
  }
  thread_.join();
}

std::optional<DiskPlace> DiskFollower::own_place() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return own_place_;
}

const RunDirectory* DiskFollower::kept() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return kept_.get();
}

absl::Status DiskFollower::AwaitEnd() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (!end_) {
    if (requests_.empty() && (group_->lead_is_lost() || silence_ > patience_)) {
      return LeadHasGone();
    }
    changed_.wait_for(lock, std::chrono::milliseconds(100));
  }
  return *end_;
}

void DiskFollower::Serve() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    if (!changed_.wait_for(lock, std::chrono::seconds(1),
                           [this] { return closing_ || !requests_.empty(); })) {
      silence_ += absl::Seconds(1);
      if (!place_.are_sites || silence_ <= patience_) continue;
      lock.unlock();
      group_->Abort(absl::DeadlineExceededError(absl::StrCat("worker ", group_->workers()[0],
                                                             " has given no sign of life for ",
                                                             absl::FormatDuration(patience_))));
      lock.lock();
      continue;
    }
    if (requests_.empty()) return;
    const DiskRequest request = std::move(requests_.front());
    lock.unlock();
    DiskReply reply;
    auto work = std::async(std::launch::async, [&] { return Handle(request, &reply); });
    // Checking a large file may take longer than the lead waits for a frozen process.
    while (work.wait_for(std::chrono::milliseconds(500)) != std::future_status::ready) {
      group_->TellAsRecord(0, DiskReply().SerializeAsString());
    }
    const absl::Status status = work.get();
    reply.set_id(request.id());
    reply.set_code(static_cast<int>(status.code()));
    reply.set_error(std::string(status.message()));
    if (request.id() != 0) group_->TellAsRecord(0, reply.SerializeAsString());
    LOG_IF(WARNING, !status.ok() && request.has_commit()) << status.message();
    lock.lock();
    if (request.has_end()) end_ = status;
    if (request.has_farewell() && !end_) end_ = LeadHasGone();
    silence_ = absl::ZeroDuration();
    requests_.pop_front();
    changed_.notify_all();
  }
}

absl::Status DiskFollower::Handle(const DiskRequest& request, DiskReply* reply) {
  switch (request.kind_case()) {
    case DiskRequest::kLook:
      word_ = request.look().word();
      reply->set_keeper(DiskMark::Lowest(request.look().directory(), word_) == 0 ? 0 : -1);
      if (reply->keeper() != 0) mark_.emplace(place_.directory, word_, group_->process());
      return absl::OkStatus();
    case DiskRequest::kFindKeeper:
      reply->set_keeper(DiskMark::Lowest(place_.directory, word_));
      if (reply->keeper() == 0) mark_.reset();
      return absl::OkStatus();
    case DiskRequest::kCheck:
      return DiskFiles(own_place() || place_.source.empty() ? place_.directory : place_.source)
          .Check(request.check().file(), request.check().checksum());
    case DiskRequest::kPropose:
      return Consider(request.propose());
    case DiskRequest::kOpen:
      return Open(request.open());
    case DiskRequest::kDescribeLogs:
      for (const DiskFile& log : files_.Logs()) {
        ASSIGN_OR_RETURN(*reply->add_files(), files_.Describe(log));
      }
      return absl::OkStatus();
    case DiskRequest::kDescribe: {
      ASSIGN_OR_RETURN(*reply->add_files(), files_.Describe(request.describe()));
      return absl::OkStatus();
    }
    case DiskRequest::kRead: {
      ASSIGN_OR_RETURN(*reply->mutable_piece(),
                       files_.Read(request.read().file(), request.read().offset()));
      return absl::OkStatus();
    }
    case DiskRequest::kWrite:
    case DiskRequest::kCommit:
    case DiskRequest::kEnd:
      return Change(request);
    default:
      return absl::OkStatus();
  }
}

absl::Status DiskFollower::Consider(const DiskRequest::Propose& proposal) const {
  if (place_.source != place_.directory) return absl::OkStatus();  // Open refuses a used one.
  std::vector<CheckpointMark> known;
  int64_t newest = -1;
  for (const auto& entry : proposal.known()) {
    known.push_back({entry.first, entry.second});
    newest = std::max<int64_t>(newest, entry.first);
  }
  const CheckpointDirectory checkpoints(place_.directory);
  for (const CheckpointMark& own : MarksIn(checkpoints)) {
    if (own.step < proposal.step() || HasMark(known, own)) continue;
    const std::string found = absl::StrCat(place_.directory, " has a checkpoint after step ",
                                           own.step, ", but worker ", group_->workers()[0]);
    if (proposal.step() < 0) {
      return absl::FailedPreconditionError(
          absl::StrCat(found, " has none and would start anew; give it its run directory back, ",
                       "or name a new one on all machines"));
    }
    return absl::FailedPreconditionError(absl::StrCat(
        found, ", which is at step ", newest, ", does not know it and would go on from step ",
        proposal.step(), "; nothing was changed. Give that worker its latest run directory back, ",
        "or move ", checkpoints.Path(own.step), " away to go on without it"));
  }
  return absl::OkStatus();
}

absl::Status DiskFollower::Open(const DiskRequest::Open& open) {
  mark_.reset();
  const bool may_continue = place_.source == place_.directory;
  if (open.has_resumed() && (place_.source.empty() || open.continues() != may_continue)) {
    return absl::FailedPreconditionError(
        "this machine has a disk of its own, so it needs the same --resume as the first one");
  }
  std::unique_ptr<RunDirectory> kept;
  if (open.keeps()) {
    const CheckpointDirectory checkpoints(place_.directory);
    if (!open.has_resumed()) {  // A lead without --resume has proposed nothing.
      DiskRequest::Propose anew;
      anew.set_step(-1);
      RETURN_IF_ERROR(Consider(anew));
    }
    ASSIGN_OR_RETURN(kept, may_continue ? RunDirectory::Open(place_.directory)
                                        : RunDirectory::Create(place_.directory));
    RETURN_IF_ERROR(kept->SetStatus(RunStatus::kRunning));
    int64_t step = -1;
    if (open.continues()) {
      // This process may have died before it heard of the commit.
      ASSIGN_OR_RETURN(const SavedStep saved, StepOf(open.resumed()));
      RETURN_IF_ERROR(Install(saved, checkpoints));
      step = saved.manifest.step;
    }
    RETURN_IF_ERROR(GoBackTo(place_.directory, step));
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  own_place_ = place_;
  kept_ = std::move(kept);
  return absl::OkStatus();
}

absl::Status DiskFollower::Change(const DiskRequest& request) {
  if (kept() == nullptr) return absl::FailedPreconditionError("this process keeps no record");
  for (const DiskFile& file : request.write().remove()) RETURN_IF_ERROR(files_.Remove(file));
  for (const FilePiece& piece : request.write().pieces()) RETURN_IF_ERROR(files_.Write(piece));
  if (request.has_commit()) {
    ASSIGN_OR_RETURN(const SavedStep saved, StepOf(request.commit()));
    return InstallAndPrune(saved, CheckpointDirectory(place_.directory),
                           std::max(request.commit().keep(), 1));
  }
  if (!request.has_end()) return absl::OkStatus();
  const int status =
      std::clamp(request.end().status(), 0, static_cast<int>(RunStatus::kInterrupted));
  return RunDirectory::End(place_.directory, static_cast<RunStatus>(status),
                           request.end().summary());
}

}  // namespace starling
