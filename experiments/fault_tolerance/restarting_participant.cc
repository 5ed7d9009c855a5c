#include "experiments/fault_tolerance/restarting_participant.h"

#include <algorithm>
#include <cstdio>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/processes/names.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/faults/take_part.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/era_log.h"
#include "experiments/record/summary.h"
#include "experiments/sites/repeater.h"

namespace starling {
namespace {

constexpr char kChannelKey[] = "channel";

bool HasCheckpoint(const WorkerNote& note, const WorkerNote::Checkpoint& wanted) {
  return absl::c_any_of(note.checkpoint(), [&](const WorkerNote::Checkpoint& one) {
    return one.step() == wanted.step() && one.mark() == wanted.mark();
  });
}

}  // namespace

RestartingParticipant::RestartingParticipant(const ElasticJob* job, MembershipSession* session)
    : GroupParticipant(job->plan(), {}, job->options),
      job_(*job),
      session_(session),
      place_(job->place) {
  group_.gathering = &gathering_;
  if (job->deployment->has_own_disk()) {
    group_.disk = place_.OnOwnDisk();
    group_.disk->least_kept = 2;  // Not all sites may have heard of the latest commit.
  }
  group_.connected = [this](ProcessGroup* group) { return GoToCheckpoint(group); };
  group_.open = [this](RunDisks* disks) { return job_.open(place_, disks, news_); };
  group_.failed = [this](const absl::Status& reason) {
    if (!Survives(reason)) {
      job_.stopper->Failed();
      Complain(reason);
      return;
    }
    const int64_t steps = monitor_ == nullptr ? 0 : monitor_->steps_made();
    (void)NoteEnd(place_.directory, Launch()->rank, {false, std::string(reason.message()), steps});
  };
}

bool RestartingParticipant::Survives(const absl::Status& status) const {
  return (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) &&
         !session_->has_given_up();
}

// A worker cannot leave and return in one step, so a writer that has lost its file sits out.
absl::Status RestartingParticipant::ChooseCheckpoint() {
  const std::map<int, WorkerNote> notes = session_->NotesOf(entry_);
  std::vector<WorkerNote::Checkpoint> all;
  for (const auto& [worker, note] : notes)
    all.insert(all.end(), note.checkpoint().begin(), note.checkpoint().end());
  absl::c_stable_sort(all, [](const auto& a, const auto& b) { return a.step() > b.step(); });
  if (all.empty()) all.emplace_back();
  for (const WorkerNote::Checkpoint& checkpoint : all) {
    std::vector<int> workers;
    for (const auto& [worker, note] : notes) {
      const bool has_written = absl::c_linear_search(checkpoint.writer(), worker);
      if (!has_written || HasCheckpoint(note, checkpoint)) workers.push_back(worker);
    }
    if (static_cast<int>(workers.size()) < job_.min_workers()) continue;
    checkpoint_ = checkpoint;
    gathering_.workers = std::move(workers);
    const bool takes_part = absl::c_linear_search(gathering_.workers, Launch()->rank);
    if (takes_part) return absl::OkStatus();
    std::fprintf(stderr,
                 "this worker lacks its file of step %d, and joins after the next checkpoint\n",
                 static_cast<int>(checkpoint.step()));
    absl::SleepFor(
        absl::Seconds(10));  // Leaving at once would stop the others before their first step.
    return absl::UnavailableError("this worker sits out");
  }
  const std::string why = absl::StrCat("the run is at step ", all[0].step(),
                                       ", but too many workers lack its files; "
                                       "restore their run directories, or begin a new run");
  return static_cast<int>(notes.size()) == plan_->config.workers() ? absl::DataLossError(why)
                                                                   : absl::UnavailableError(why);
}

absl::Status RestartingParticipant::OpenChannel() {
  gathering_.network = session_->network();
  const Network& network = gathering_.network;
  gathering_.patience = absl::Seconds(3) + network.silence;
  const std::vector<int>& workers = gathering_.workers;
  const int size = static_cast<int>(workers.size());
  const SiteAddress lead = network.sites.empty() ? SiteAddress() : network.sites[workers[0]];
  const int port = network.sites.empty() ? 0 : lead.port + kControlPort;
  MembershipAgent* const agent = session_->agent();
  SetLead(workers[0] == Launch()->rank);
  if (IsLead()) {
    ASSIGN_OR_RETURN(const std::string word, RandomWord());
    ASSIGN_OR_RETURN(gathering_.channel,
                     ControlChannel::ListenAt(network.listen_host, port, word, size, network));
    agent->Publish(entry_, kChannelKey, port > 0 ? word : gathering_.channel->address());
    return absl::OkStatus();
  }
  const absl::Time end = absl::Now() + gathering_.patience;
  for (; !agent->PublishedValue(entry_, kChannelKey); agent->Pause()) {
    if (absl::Now() > end) return absl::UnavailableError("the first worker was lost");
  }
  absl::StatusOr<std::string> address = *agent->PublishedValue(entry_, kChannelKey);
  if (port > 0) address = ControlChannel::KnownAddress(lead.host, port, *address, size);
  RETURN_IF_ERROR(address.status());
  const auto process = static_cast<int>(absl::c_find(workers, Launch()->rank) - workers.begin());
  ASSIGN_OR_RETURN(gathering_.channel,
                   ControlChannel::Join(*address, process, gathering_.patience, network));
  return absl::OkStatus();
}

absl::Status RestartingParticipant::Connect() {
  ASSIGN_OR_RETURN(entry_, session_->Enter());
  RETURN_IF_ERROR(ChooseCheckpoint());
  RETURN_IF_ERROR(OpenChannel());
  job_.stopper->set_can_end_now(false);
  return GroupParticipant::Connect();
}

// A site that was away lacks the checkpoint's manifest and the eras, and may have a later
// checkpoint.
absl::Status RestartingParticipant::GoToCheckpoint(ProcessGroup* group) {
  const std::string& path = place_.directory;
  const CheckpointDirectory checkpoints(path);
  const int64_t step = checkpoint_.step();
  const std::map<int, WorkerNote> notes = session_->NotesOf(entry_);
  const std::vector<int>& workers = group->workers();
  const auto holds = [&](int worker) {
    return step == 0 || HasCheckpoint(notes.at(worker), checkpoint_);
  };
  const auto holder = absl::c_find_if(workers, holds);
  RecordSnapshot snapshot;
  if (*holder == group->worker()) {
    ASSIGN_OR_RETURN(const std::vector<EraRecord> eras, ReadEras(path));
    snapshot.set_eras(EraLines(eras));
    if (step > 0) {
      ASSIGN_OR_RETURN(const SavedStep saved, ReadSavedStep(checkpoints, step));
      *snapshot.mutable_saved() = FilesOf(saved);
    }
  }
  ASSIGN_OR_RETURN(const auto told,
                   group->AllGather(snapshot.SerializeAsString(), gathering_.patience));
  snapshot.ParseFromString(told[holder - workers.begin()]);
  std::optional<SavedStep> saved;
  if (step > 0) {
    ASSIGN_OR_RETURN(saved, StepOf(snapshot.saved()));
    place_.resume->step = step;
  }
  const Faults history = HistoryUpTo(saved ? &saved->manifest : nullptr, plan_->config);
  if (history.change_size() > 0) {
    return absl::FailedPreconditionError(
        "the run has changed its members in mid-step, which its method can no longer do; begin a "
        "new run with --init_from");
  }
  SetFaults(TakePartFrom(step, workers, plan_->config.workers(), history), job_.plan());
  if (group_.disk || IsLead()) {
    ASSIGN_OR_RETURN(const auto directory, job_.deployment->TakeRecord(path));
    RETURN_IF_ERROR(directory->SetStatus(RunStatus::kRunning));
    const auto& own = session_->checkpoints().usable;
    const bool has_forked = !own.empty() && own[0].step <= step && !IsInHistory(own[0], history);
    RETURN_IF_ERROR(GoBackTo(path, step == 0 || has_forked  ? -1
                                   : holds(group->worker()) ? step
                                                            : step - 1));
    if (saved) RETURN_IF_ERROR(Install(*saved, checkpoints));
    ASSIGN_OR_RETURN(std::vector<EraRecord> eras, ParseEras(snapshot.eras()));
    const std::map<int, WorkerEnd> ends = ReadEnds(path);
    eras.push_back(NextEra(eras, ends, group->worker(), step, workers, plan_->config.workers()));
    RETURN_IF_ERROR(WriteEras(path, eras));
    for (const auto& [worker, end] : ends) ForgetEnd(path, worker);
    news_ = EraText(eras.back(), plan_->config.workers());
  }
  return job_.private_data->Complete(*job_.job, group);
}

absl::StatusOr<TrainedState> RestartingParticipant::Train(Communicator* comm) {
  // Any change of the store's members ends this part, after a checkpoint if all are still there.
  const auto only_refuses = [](const live::Entry& entry) {
    return !entry.closed_port().empty() && !entry.starts_run() && entry.change().lost().empty() &&
           entry.change().join().empty();
  };
  const Repeater watch([&, seen = entry_]() mutable {
    MembershipAgent* const agent = session_->agent();
    const int64_t latest = agent->CurrentView().change;
    while (seen < latest && agent->LastStart() == entry_ && only_refuses(agent->EntryOf(seen + 1)))
      ++seen;
    if (seen == latest) return absl::Milliseconds(200);
    monitor_->RequestStop(StopReason::kNextEra);
    return absl::InfiniteDuration();
  });
  return GroupParticipant::Train(comm);
}

absl::Status RestartingParticipant::Commit(const SavedStep& saved) {
  // A coordinator that was frozen may wake up and find that all have written their files.
  if (session_->agent()->LastStart() == entry_) return GroupParticipant::Commit(saved);
  return absl::UnavailableError("the other workers have continued without this one");
}

absl::StatusOr<RunResult> RestartingParticipant::End(absl::Status status, RunResult result) {
  if (output_.directory != nullptr) {
    result.lost_workers =
        LostWorkers(ReadEras(place_.directory).value_or(std::vector<EraRecord>()));
  }
  absl::StatusOr<RunResult> ended = GroupParticipant::End(std::move(status), std::move(result));
  if (Survives(ended.status()) || (ended.ok() && ended->goes_on)) return ended;
  if (!ended.ok()) session_->Fail(ended.status());
  if (ended.ok() && IsLead()) session_->End(ended->status, SummaryJson(*plan_, *ended));
  if (!ended.ok() || IsLead() || ended->status == RunStatus::kInterrupted) return ended;
  // If the coordinator is lost before it has written the result, the others must produce it again.
  for (int tenths = 0; tenths < 100; ++tenths, absl::SleepFor(absl::Milliseconds(100))) {
    if (RunDirectory::StatusAt(place_.directory) == RunStatusName(RunStatus::kRunning)) continue;
    session_->members()->Leave(/*waits=*/true);
    return ended;
  }
  return absl::UnavailableError("the coordinator was lost");
}

}  // namespace starling
