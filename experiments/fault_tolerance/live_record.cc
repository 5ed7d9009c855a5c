#include "experiments/fault_tolerance/live_record.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/fault_tolerance/local_checkpoints.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/plan_text.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/training/run/earlier_record.h"
#include "optim/item_visitor.h"

namespace starling {
namespace {

// A coordinator that was frozen may wake up with its logs still open. So they get new inodes.
absl::Status FenceLogs(const std::string& directory) {
  for (const DiskFile& log : DiskFiles(directory).Logs()) {
    const std::string path = absl::StrCat(directory, "/", log.name());
    ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
    RETURN_IF_ERROR(WriteFileAtomically(path, bytes));
  }
  return absl::OkStatus();
}

}  // namespace

LiveRecord::LiveRecord(const ElasticJob* job, LiveMonitor* monitor,
                       std::optional<ResumePoint> resume, RunOrigin origin)
    : job_(*job),
      plan_(job->plan()),
      path_(job->place.directory),
      files_(path_, /*has_eras=*/false),
      keeps_copy_(job->deployment->has_own_disk()),
      monitor_(monitor),
      resume_(std::move(resume)),
      origin_(std::move(origin)) {}

absl::Status LiveRecord::OpenDirectory() {
  if (directory_ != nullptr) return absl::OkStatus();
  ASSIGN_OR_RETURN(directory_, job_.deployment->TakeRecord(path_));
  job_.options.watch(monitor_, directory_.get());
  return directory_->SetStatus(RunStatus::kRunning);
}

absl::Status LiveRecord::Start(bool coordinates, const std::vector<std::string>& given) {
  serial_ = 1;
  ASSIGN_OR_RETURN(eras_, ReadEras(path_));
  if (resume_) {
    positions_ = resume_->manifest.metrics;
    RETURN_IF_ERROR(RestoreRecord(*plan_, *resume_, monitor_));
  }
  if (!coordinates && !keeps_copy_) return absl::OkStatus();
  RETURN_IF_ERROR(OpenDirectory());
  std::vector<std::string> notes = given;
  RETURN_IF_ERROR(KeepEarlierRecord(plan_->config, *directory_, resume_ ? &*resume_ : nullptr,
                                    job_.place.resume->accept, &notes));
  if (coordinates && !resume_) std::fputs(PlanText(*plan_).c_str(), stderr);
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  RETURN_IF_ERROR(GoBackTo(path_, resume_ ? resume_->manifest.step : -1));
  return BeginRecord(*plan_, *directory_, resume_, origin_);
}

absl::Status LiveRecord::Join(std::vector<std::string> accepted) {
  const bool keeps = resume_ && IsInHistory(resume_->manifest, plan_->config.faults());
  const int64_t kept = keeps ? resume_->manifest.step : -1;
  if (!resume_) resume_ = ResumePoint{path_, {}};
  resume_->manifest.changes = std::move(accepted);
  if (!keeps_copy_) return absl::OkStatus();
  RETURN_IF_ERROR(OpenDirectory());
  RETURN_IF_ERROR(GoBackTo(path_, kept));
  ForgetEnd(path_, Launch()->rank);
  return BeginRecord(*plan_, *directory_, resume_, origin_);
}

void LiveRecord::Note(const Faults::Change& change, bool starts_run, bool is_recorded,
                      const std::set<int>& leavers) {
  awaits_change_ = false;
  proposed_.reset();
  if (!starts_run && !is_recorded) return;
  unlogged_.push_back(
      {change, starts_run, is_recorded ? plan_->config.faults().change_size() - 1 : -1, leavers});
}

absl::Status LiveRecord::TakeOver() {
  SetLead(true);
  RETURN_IF_ERROR(OpenDirectory());
  if (!keeps_copy_) {
    RETURN_IF_ERROR(FenceLogs(path_));
    // The last coordinator may have been lost between a snapshot and its manifest.
    if (committed_) RETURN_IF_ERROR(Install(*committed_, CheckpointDirectory(path_)));
  }
  if (job_.options.timeline) {
    ASSIGN_OR_RETURN(timeline_, TraceFile::Create(directory_->File("trace.json"), kTimelineBytes));
  }
  std::unique_ptr<DigestTrailWriter> digests;
  if (plan_->config.train().digest_every_steps() > 0) {
    ASSIGN_OR_RETURN(digests, DigestTrailWriter::Open(directory_->File(kDigestTrailFile),
                                                      positions_[kDigestTrailFile]));
  }
  ASSIGN_OR_RETURN(auto sinks, MakeSinks(*plan_, path_, positions_));
  monitor_->TakeOver(std::move(sinks), std::move(digests));
  return absl::OkStatus();
}

absl::Status LiveRecord::Log(const Unlogged& unlogged) {
  const Faults::Change& change = unlogged.change;
  const int own = Launch()->rank;
  std::map<int, WorkerEnd> noted = ReadEnds(path_);
  std::map<int, WorkerEnd> ends;
  if (unlogged.starts_run) ends = noted;
  for (const int lost : change.lost()) {
    if (unlogged.starts_run) continue;
    const std::string reason = unlogged.leavers.count(lost) > 0 ? "a site has left on request"
                               : noted[lost].killed             ? noted[lost].reason
                                                                : "it does not answer";
    ends[lost] = {true, reason, change.at_step()};
    ends[own].reason = absl::StrCat("worker ", lost, " was lost");
  }
  for (const Faults::Change::Join& join : change.join()) {
    monitor_->CarryOver(join.worker(), std::nullopt);  // Its new process counts from 0.
    ForgetEnd(path_, join.worker());
  }
  if (!unlogged.starts_run && change.lost().empty() && change.join().empty())
    return absl::OkStatus();
  for (const auto& [worker, end] : ends) ForgetEnd(path_, worker);
  const int workers = plan_->config.workers();
  eras_.push_back(NextEra(eras_, ends, own, change.at_step(),
                          {change.worker().begin(), change.worker().end()}, workers));
  if (!unlogged.starts_run) eras_.back().after_step = change.at_step();
  job_.options.progress->Finish();
  std::fputs(EraText(eras_.back(), workers).c_str(), stderr);
  return absl::OkStatus();
}

absl::Status LiveRecord::Collect(int64_t step, RecordHello own, Collectives* all) {
  own.set_serial(serial_);
  own.set_writes(monitor_->writes());
  own.set_trace(monitor_->TakeTrace());
  if (own.writes()) {
    for (int worker = 0; worker < plan_->config.workers(); ++worker) {
      own.add_wanted(monitor_->NextReportStepOf(worker));
    }
  }
  if (keeps_copy_ && serial_ <= 1) *own.mutable_logs() = files_.DescribeLogs();
  ASSIGN_OR_RETURN(const std::vector<std::string> gathered,
                   all->GatherBytes(own.SerializeAsString()));
  hellos_.assign(gathered.size(), {});
  for (size_t i = 0; i < gathered.size(); ++i) {
    RecordHello& hello = hellos_[i];
    hello.ParseFromString(gathered[i]);
    awaits_change_ |= hello.is_changing();
    failure_.Update({static_cast<absl::StatusCode>(hello.code()), hello.error()});
  }
  if (awaits_change_) return absl::UnavailableError("the members change");
  const auto coordinator = absl::c_max_element(hellos_, [](const auto& a, const auto& b) {
    return std::pair(a.writes(), a.serial()) < std::pair(b.writes(), b.serial());
  });
  if (coordinator->serial() == 0) {
    monitor_->Abandon();
    return absl::AbortedError("all who had the record are lost");
  }
  coordinator_ = static_cast<int>(coordinator - hellos_.begin());
  all->SetLeader(all->members()[coordinator_]);
  monitor_->SetCoordinator(all->members()[coordinator_]);
  const int64_t wanted = coordinator->writes() ? coordinator->wanted(all->comm()->rank()) : 0;
  ASSIGN_OR_RETURN(const auto reports, all->GatherBytes(monitor_->ReportsFrom(wanted)));
  if (!all->leads()) return absl::OkStatus();

  if (!monitor_->writes()) RETURN_IF_ERROR(TakeOver());
  for (size_t n = logged_; n < unlogged_.size(); ++n) {
    if (unlogged_[n].index < 0) continue;
    Faults::Change* const change =
        plan_->config.mutable_faults()->mutable_change(unlogged_[n].index);
    for (const int lost : change->lost())
      change->add_reported_until(std::min(step, monitor_->NextReportStepOf(lost)));
  }
  RETURN_IF_ERROR(monitor_->CompleteUpTo(step, reports));
  for (; logged_ < unlogged_.size(); ++logged_) RETURN_IF_ERROR(Log(unlogged_[logged_]));
  for (const RecordHello& hello : hellos_) {
    monitor_->SetTotals(hello.totals());
    if (timeline_ != nullptr) timeline_->Append(hello.trace());
  }
  return absl::OkStatus();
}

absl::Status LiveRecord::ReplicateSnapshot(int64_t step, RecordSnapshot* snapshot,
                                           Collectives* all) {
  if (all->leads()) {
    ASSIGN_OR_RETURN(const auto positions, monitor_->Settle(step));
    snapshot->mutable_positions()->insert(positions.begin(), positions.end());
    ItemVisitor state('m');
    RETURN_IF_ERROR(monitor_->VisitState(&state));
    snapshot->set_monitor(state.Release());
    if (!unlogged_.empty()) {
      snapshot->set_eras(EraLines(eras_));
      *snapshot->mutable_faults() = plan_->config.faults();
    }
    if (keeps_copy_) {
      std::vector<LogCopy> copies;
      for (const RecordHello& hello : hellos_) {
        if (!hello.writes()) copies.push_back(hello.serial() > 1 ? logs_ : hello.logs());
      }
      ASSIGN_OR_RETURN(*snapshot->mutable_logs(), files_.UpdateOf(copies));
    }
    if (proposed_) {
      *snapshot->mutable_saved() = FilesOf(*proposed_);
      snapshot->set_saved_step(proposed_->manifest.step);
    }
  }
  ASSIGN_OR_RETURN(const auto shared,
                   all->GatherBytes(all->leads() ? snapshot->SerializeAsString() : ""));
  if (!snapshot->ParseFromString(shared[coordinator_]))
    return absl::DataLossError("the coordinator's record is too large");
  return ApplySnapshot(*snapshot);
}

absl::Status LiveRecord::ApplySnapshot(const RecordSnapshot& snapshot) {
  serial_ = hellos_[coordinator_].serial() + 1;
  positions_ = {snapshot.positions().begin(), snapshot.positions().end()};
  logs_ = snapshot.logs().result();
  unlogged_.clear();
  logged_ = 0;
  proposed_.reset();
  if (!monitor_->writes()) {
    monitor_->ClearJournal();
    ItemVisitor state(snapshot.monitor());
    RETURN_IF_ERROR(monitor_->VisitState(&state));
    if (keeps_copy_) RETURN_IF_ERROR(files_.Apply(snapshot.logs()));
  }
  if (!snapshot.eras().empty()) {
    ASSIGN_OR_RETURN(eras_, ParseEras(snapshot.eras()));
    if (snapshot.faults().ByteSizeLong() > 0) SetFaults(snapshot.faults(), plan_);
    if (directory_ != nullptr) {
      RETURN_IF_ERROR(WriteConfig(*plan_, *directory_));
      RETURN_IF_ERROR(WriteEras(path_, eras_));
    }
  }
  if (!snapshot.has_saved()) return absl::OkStatus();
  ASSIGN_OR_RETURN(committed_, StepOf(snapshot.saved()));
  if (directory_ == nullptr) return absl::OkStatus();
  return InstallAndPrune(*committed_, CheckpointDirectory(path_),
                         plan_->config.checkpoint().keep());
}

}  // namespace starling
