#include "experiments/fault_tolerance/live_participant.h"

#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "comm/live/member_communicator.h"
#include "core/status.h"
#include "experiments/fault_tolerance/live_trainer.h"
#include "experiments/fault_tolerance/local_checkpoints.h"
#include "experiments/launch/launch.h"
#include "experiments/record/summary.h"
#include "experiments/record/target.h"

namespace starling {
namespace {

// A Backend that runs this process's worker over Members.
class MemberBackend final : public Backend {
 public:
  MemberBackend(const Experiment& config, Members* members)
      : comm_(Launch()->rank, config.workers(), config.workers_per_node(), members, nullptr) {}

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    return WithContext(worker(&comm_), absl::StrCat("worker ", comm_.rank()));
  }

 private:
  MemberCommunicator comm_;
};

}  // namespace

absl::Status LiveParticipant::Connect() {
  ASSIGN_OR_RETURN(entry_, session_->Enter());
  backend_ = std::make_unique<MemberBackend>(plan_->config, session_->members());
  return absl::OkStatus();
}

absl::Status LiveParticipant::Agree() {
  const live::Entry& entry = session_->agent()->EntryOf(entry_);
  const auto has_state = [&](int worker) { return !entry.place().at(worker).has_donor(); };
  const int worker = Launch()->rank;
  const bool coordinates =
      entry.starts_run() && worker == *absl::c_find_if(entry.change().worker(), has_state);
  SetLead(coordinates);
  const LocalCheckpoints& own = session_->checkpoints();
  const std::string& directory = job_.place.directory;
  if (has_state(worker) && IsScanOutdated(own, CheckpointDirectory(directory).Steps())) {
    session_->members()->Leave(/*waits=*/false);
    return absl::AbortedError("the run has made a checkpoint since this worker applied");
  }

  std::map<int, std::string> greetings;
  for (const auto& [other, note] : session_->NotesOf(entry_)) greetings[other] = note.greeting();
  RETURN_IF_ERROR(job_.private_data->Complete(*job_.job, greetings));
  session_->UpdateNote();

  const CheckpointManifest* const latest = own.usable.empty() ? nullptr : &own.usable[0];
  const Faults history = HistoryUpTo(has_state(worker) ? latest : nullptr, plan_->config);
  SetFaults(history, job_.plan());
  if (history.ByteSizeLong() == 0) job_.plan()->config.clear_faults();
  std::vector<std::string> notes = coordinates ? job_.job->notes : std::vector<std::string>();
  notes.insert(notes.end(), own.notes.begin(), own.notes.end());
  std::optional<ResumePoint> resume;
  if (latest != nullptr && has_state(worker)) {
    const auto are_checked = [](const CheckpointManifest&) { return absl::OkStatus(); };
    ASSIGN_OR_RETURN(resume, FindResumePoint({directory, latest->step, false,
                                              job_.place.resume->accept, are_checked},
                                             *plan_, &notes));
  } else if (latest != nullptr) {
    resume = ResumePoint{StartOf(*plan_, directory, std::nullopt).run_directory(),
                         *latest};  // for frozen weights
  }
  if (resume) KeepStartingWeights(*resume, job_.plan());

  start_ = StartOf(*plan_, directory, resume);
  start_.set_is_live(true);
  start_.set_own_disks(job_.deployment->has_own_disk());
  start_.set_keeps_disk(start_.own_disks());
  MonitorOptions options;
  options.record_timeline = options_.timeline;
  options.publish_page = [this](const std::string& page) {
    if (record_->directory() != nullptr)
      PublishHangReport(page, record_->directory(), options_.progress);
  };
  auto monitor = std::make_unique<LiveMonitor>(job_.plan(), options_.progress, session_->agent(),
                                               std::move(options));
  live_monitor_ = monitor.get();
  monitor_ = std::move(monitor);
  record_.emplace(&job_, live_monitor_, resume, origin_);
  if (job_.deployment->has_own_user() && !coordinates) {
    std::fprintf(stderr, "this site trains as worker %d; the coordinator shows the progress\n",
                 worker);
  }
  if (!has_state(worker)) return absl::OkStatus();

  job_.stopper->set_can_end_now(false);
  writers_ = resume ? WritersOf(resume->manifest) : plan_->eras[0].membership.living();
  RETURN_IF_ERROR(record_->Start(coordinates, notes));
  const starling::Train& train = plan_->config.train();
  start_.set_ends_at_target(train.stop_at_target() &&
                            FirstAtTarget(train, monitor_->Result().validations) != nullptr);
  return absl::OkStatus();
}

absl::StatusOr<TrainedState> LiveParticipant::Train(Communicator* comm) {
  options_.watch(monitor_.get(), record_->directory());
  LiveTrainer trainer(
      &job_, session_, comm, live_monitor_, &*record_, start_,
      [this](const SavedStep& saved) { return Commit(saved); }, writers_);
  absl::StatusOr<TrainedState> state = trainer.Run();
  end_ = trainer.end();
  return state;
}

absl::Status LiveParticipant::Commit(const SavedStep& saved) {
  record_->Propose(saved);
  return absl::OkStatus();
}

absl::StatusOr<RunResult> LiveParticipant::End(absl::Status status, RunResult result) {
  options_.watch(nullptr, nullptr);
  const std::string& path = job_.place.directory;
  const RunDirectory* const directory = record_ ? record_->directory() : nullptr;
  if (status.ok()) {
    result.lost_workers = LostWorkers(record_->eras());
    if (end_) result.status = static_cast<RunStatus>(end_->status());
    const std::string summary = end_ ? end_->summary() : SummaryJson(*plan_, result);
    if (directory != nullptr)
      status = WriteManifest(*plan_, *directory, record_->resume(), origin_, /*ended=*/true);
    // In a shared directory all write the same, because the coordinator may be lost right now.
    status.Update(RunDirectory::End(path, result.status, summary));
    if (status.ok()) {
      if (end_) {
        session_->End(result.status, summary);
      } else {
        session_->members()->Leave(/*waits=*/false);
      }
      return result;
    }
  }
  if (session_->MayTryAgain(status) || !session_->members()->IsMember() || session_->end())
    return status;
  if (session_->has_given_up()) {
    if (directory != nullptr) RETURN_IF_ERROR(directory->SetStatus(RunStatus::kInterrupted));
    return status;
  }
  if (record_ && !record_->failure().ok()) status = record_->failure();
  if (record_) status = WithWayOn(status, path);
  if (record_ && !absl::IsAborted(status)) WriteFailure(*plan_, status, path);
  job_.stopper->Failed();
  if (!absl::IsAborted(status)) SetLead(true);  // The coordinator may hear of it too late.
  session_->Fail(status);
  return status;
}

}  // namespace starling
