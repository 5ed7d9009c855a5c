#include "experiments/sites/site_store.h"

#include <algorithm>
#include <filesystem>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/sites/history.h"

namespace starling {
namespace {

absl::Status HistoryConflictError(const HistoryConflict& conflict, const std::string& path,
                                  int worker) {
  return absl::FailedPreconditionError(absl::StrCat(
      "run directory ", path, " has a checkpoint after step ", conflict.own_step,
      " that is not in the history of the sites' store, which ",
      conflict.fork ? absl::StrCat("has gone another way from step ", *conflict.fork, " and ") : "",
      "is at step ", conflict.store_step,
      "; other sites were probably restored from a backup or got new folders. This may be the only "
      "copy, so nothing was changed. To keep its model, run `starling export --run_dir=",
      path, " --worker=", worker,
      " --out=FILE`, and begin a new run with --init_from=FILE. To join the others, move the "
      "directory away and start again"));
}

}  // namespace

std::string RunNameOf(const std::string& run_directory) {
  const std::filesystem::path path = std::filesystem::absolute(run_directory).lexically_normal();
  return (path.has_filename() ? path : path.parent_path()).filename().string();
}

absl::StatusOr<std::unique_ptr<SiteStore>> SiteStore::Open(const SiteFolder& site,
                                                           const std::string& run_directory,
                                                           absl::Duration patience) {
  ASSIGN_OR_RETURN(auto client, EtcdClient::Open(site));
  return std::unique_ptr<SiteStore>(new SiteStore(
      std::make_unique<EtcdStore>(std::move(client), RunNameOf(run_directory), patience),
      run_directory, site.worker));
}

absl::StatusOr<RunHead> SiteStore::Read() {
  ASSIGN_OR_RETURN(RunHead head, etcd_->Read());
  if (head.version != 0) return head;
  ASSIGN_OR_RETURN(RunHead own, own_.Read());
  head.eras = std::move(own.eras);
  head.checkpoints = std::move(own.checkpoints);
  return head;
}

absl::Status SiteStore::BeginEra(const EraRecord& era, RunHead* head) {
  RETURN_IF_ERROR(etcd_->BeginEra(era, head));
  return WriteEras(path_, head->eras);
}

absl::Status SiteStore::Commit(const SavedStep& saved, int keep, RunHead* head) {
  RETURN_IF_ERROR(etcd_->Commit(saved, keep, head));
  return own_.Commit(saved, keep, nullptr);
}

absl::Status SiteStore::End(RunStatus status, const std::string& summary, RunHead* head) {
  // An interruption changes nothing in etcd, and a site that shuts down may have stopped its
  // member.
  if (status != RunStatus::kInterrupted) RETURN_IF_ERROR(etcd_->End(status, summary, head));
  return own_.End(status, summary, nullptr);
}

absl::Status SiteStore::NoteEnd(int worker, const WorkerEnd& end) {
  return etcd_->NoteEnd(worker, end);
}

absl::StatusOr<std::optional<int64_t>> SiteStore::StepToKeep(const RunHead& head) {
  if (head.version == 0 || head.eras.empty()) return std::nullopt;
  ASSIGN_OR_RETURN(const RunHead own, own_.Read());
  const bool is_other = own.eras.empty() ? !own.checkpoints.empty() && head.eras[0].step == 0
                                         : EraLines({own.eras[0]}) != EraLines({head.eras[0]});
  if (is_other) {
    return absl::FailedPreconditionError(absl::StrCat(
        "run directory ", path_, " holds another run than the one that the sites know as \"",
        RunNameOf(path_), "\", which began at ", head.eras[0].time, " (this one is at step ",
        std::max<int64_t>(own.latest_step(), 0), ", theirs at step ",
        std::max<int64_t>(head.latest_step(), 0),
        "); move it away to join theirs, or name another directory at all sites"));
  }
  CommittedHistory here{own.eras, MarksIn(CheckpointDirectory(path_))}, there{head.eras, {}};
  for (const SavedStep& saved : head.checkpoints) {
    there.checkpoints.push_back(MarkOf(saved.manifest));
  }
  if (!FindConflict(here, there)) return std::nullopt;
  ASSIGN_OR_RETURN(const std::vector<CheckpointMark> passed, etcd_->ReadPassedOver());
  while (!here.checkpoints.empty() && HasMark(passed, here.checkpoints[0])) {
    here.checkpoints.erase(here.checkpoints.begin());
  }
  if (const auto conflict = FindConflict(here, there)) {
    return HistoryConflictError(*conflict, path_, worker_);
  }
  return std::optional<int64_t>(here.checkpoints.empty() ? -1 : here.checkpoints[0].step);
}

absl::Status SiteStore::CatchUp(const RunHead& head) {
  if (head.version == 0 || head.eras.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::optional<int64_t> kept, StepToKeep(head));
  ASSIGN_OR_RETURN(const auto directory, RunDirectory::Open(path_));
  if (head.end.empty() || RunDirectory::StatusAt(path_).empty()) {
    RETURN_IF_ERROR(directory->SetStatus(RunStatus::kRunning));
  }
  if (kept) RETURN_IF_ERROR(GoBackTo(path_, *kept));
  RETURN_IF_ERROR(WriteEras(path_, head.eras));
  for (auto saved = head.checkpoints.rbegin(); saved != head.checkpoints.rend(); ++saved) {
    RETURN_IF_ERROR(Install(*saved, CheckpointDirectory(path_)));
  }
  ASSIGN_OR_RETURN(const RunHead own, own_.Read());
  if (head.end.empty() || (own.status == head.status && own.summary == head.summary)) {
    return absl::OkStatus();
  }
  return own_.End(head.status, head.summary, nullptr);
}

}  // namespace starling
