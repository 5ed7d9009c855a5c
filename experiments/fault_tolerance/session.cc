#include "experiments/fault_tolerance/session.h"

#include <algorithm>
#include <cstdio>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "comm/live/tcp_links.h"
#include "core/config/worker_placeholder.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/meeting_terms.h"
#include "experiments/monitor/stop_agreement.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/training/history/elastic_trainer.h"

namespace starling {
namespace {

constexpr char kEndKey[] = "end";

std::string IncompatibilityOfNotes(int site, const std::string& bytes, int lead,
                                   const std::string& leads) {
  WorkerNote note;
  WorkerNote other;
  note.ParseFromString(bytes);  // Misfit says so if they are of another version.
  other.ParseFromString(leads);
  std::string why = Misfit(lead, other.identity(), site, note.identity());
  if (why.empty() && note.run_name() != other.run_name()) {
    why = absl::StrCat("--run_dir ends in \"", other.run_name(), "\" at worker ", lead,
                       " and in \"", note.run_name(), "\" at worker ", site,
                       "; with min_workers that is the run's name, and must be equal");
  }
  return why.empty() ? why
                     : absl::StrCat("worker ", site, " cannot train with worker ", lead, ": ", why);
}

}  // namespace

// A change of members may wait for a slow one until the timeout.
MembershipSession::MembershipSession(ElasticJob* job, bool is_live)
    : job_(job),
      is_live_(is_live),
      timeout_(std::max(absl::Minutes(10),
                        2 * absl::Seconds(job->job->config.mixing().timeout_seconds()))) {}

MembershipOptions MembershipSession::MembershipOptionsOfJob() {
  const Plan& plan = *job_->plan();
  MembershipOptions options;
  options.name = {Launch()->rank,
                  absl::StrFormat("%016xw%d", absl::ToUnixNanos(absl::Now()), Launch()->rank)};
  options.workers_per_node = plan.config.workers_per_node();
  options.gossips = plan.facts.needs_topology;
  options.interruption = [this] { return CheckWhileWaiting(); };
  options.notifies_changes = false;  // The coordinator does.
  options.notify = [this](const std::string& news) {
    if (!HasListener()) return;
    job_->options.progress->Finish();
    std::fprintf(stderr, "%s\n", news.c_str());
  };
  options.leave_reason = 1 + static_cast<int>(StopReason::kSiteLeaves);
  options.log_prefix = kTrainLogPrefix;
  options.run_name = job_->run_name();
  options.remedies_in_use.overlaps = plan.config.algorithm().name() == "overlapped_diloco";
  options.remedies_in_use.has_sync_seconds = plan.config.train().has_sync_seconds();
  ChangeRules& rules = options.rules;
  rules = ChangeRules::OfSites(plan.config.workers(), job_->min_workers(),
                               plan.config.mixing().timeout_seconds());
  rules.silence = network_.silence;
  rules.resume_timeout = absl::Seconds(5);
  // The plan of private data needs every worker's description.
  if (HasWorkerPlaceholder(plan.config.dataset()) && own_.usable.empty()) {
    rules.start_timeout = absl::InfiniteDuration();
  }
  rules.awaits_stragglers = true;  // The default timeout is shorter than many an interval.
  rules.has_checkpoints = true;
  rules.furthest_wins = is_live_;
  // Otherwise an absent worker has no checkpoint that the others would use and lack.
  rules.awaits_members &= is_live_ && job_->deployment->has_own_disk();
  rules.awaits_absent_sites &= job_->deployment->has_own_user();
  rules.incompatibility = IncompatibilityOfNotes;
  // Members change at any step, and a download has no outer step that began after it.
  const auto algorithm = MakePlugin<Algorithm>(plan.config.algorithm(), {}, {});
  rules.catches_up = is_live_ && algorithm.ok() && (*algorithm)->catch_up() != nullptr &&
                     plan.facts.steps_in_flight == 0;
  return options;
}

absl::Status MembershipSession::Open() {
  const Experiment& config = job_->plan()->config;
  ASSIGN_OR_RETURN(auto access, job_->deployment->Open(*job_->plan(), job_->place.directory));
  auto& [store, network, link] = access;
  network_ = network;
  network_.silence = SilenceOf(config, network.silence);
  link.process = Launch()->rank;
  link.processes = config.workers();
  link.network.silence = network_.silence;
  link.network.listen_host = network_.listen_host;
  // The kernel answers for a process that is merely short of processor time.
  link.heartbeat =
      SilenceOf(config, std::min(kSiteSilence, absl::Seconds(config.mixing().timeout_seconds())));
  ASSIGN_OR_RETURN(auto links, OpenTcpLinks(link));
  if (!config.has_min_workers()) {
    ASSIGN_OR_RETURN(key_check_link_, links->Open(-1, [](int) {}));
    keys_.emplace(&network_);
  }
  members_ = MakeLiveMembers(MembershipOptionsOfJob(), std::move(store), std::move(links));
  return absl::OkStatus();
}

WorkerNote MembershipSession::Note() const {
  Experiment config = job_->job->config;
  *config.mutable_faults() = HistoryUpTo(nullptr, config);
  WorkerNote note;
  note.set_identity(IdentityOf(config, job_->private_data->Shown(*job_->job)));
  note.set_run_name(job_->run_name());
  note.set_greeting(job_->private_data->GreetingOf(*job_->job));
  for (const CheckpointManifest& manifest : own_.usable) {
    WorkerNote::Checkpoint* const checkpoint = note.add_checkpoint();
    checkpoint->set_step(manifest.step);
    checkpoint->set_mark(MarkOf(manifest).state);
    for (const int writer : WritersOf(manifest)) checkpoint->add_writer(writer);
  }
  return note;
}

void MembershipSession::UpdateNote() { agent()->SetNote(Note().SerializeAsString()); }

std::map<int, WorkerNote> MembershipSession::NotesOf(int64_t entry) {
  std::map<int, WorkerNote> notes;
  for (const auto& [worker, bytes] : agent()->NotesOf(entry)) notes[worker].ParseFromString(bytes);
  return notes;
}

absl::StatusOr<int64_t> MembershipSession::Enter() {
  ASSIGN_OR_RETURN(own_, FindLocalCheckpoints(*job_));
  RETURN_IF_ERROR(Open());
  RETURN_IF_ERROR(agent()->AwaitStore());
  has_store_ = true;
  key_check_link_ = nullptr;
  RETURN_IF_ERROR(CheckForEnd(/*is_member=*/false));

  JoinState join_state;
  const CheckpointManifest* const latest = own_.usable.empty() ? nullptr : &own_.usable[0];
  const bool has_state =
      latest != nullptr && latest->checksums.count(WorkerFile(Launch()->rank)) > 0;
  join_state.step = has_state ? latest->step : own_.latest_step < 0 ? 0 : -1;
  if (has_state) join_state.state = absl::StrCat(MarkOf(*latest).state);
  // Other frozen weights are those that the model is built with.
  const bool has_weights = job_->job->config.train().has_init_from() ||
                           (latest != nullptr && latest->fingerprints.count("train.init_from") > 0);
  join_state.frozen = has_weights ? "from a file" : "";
  join_state.note = Note().SerializeAsString();
  if (has_state && WasSavedAlone(job_->place.directory, *latest)) {
    live::Origin origin;
    origin.set_parting(live::Origin::LEFT);
    agent()->SetOrigin(origin);
  }
  members_->RequestJoin(join_state);
  for (;; agent()->Pause()) {
    if (const absl::Status status = agent()->Poll(); !status.ok()) {
      if (!absl::IsInvalidArgument(status)) return status;
      // An entry without a step refuses all, because none has an intact checkpoint.
      const live::Entry* const entry = agent()->CurrentView().entry;
      if (entry == nullptr || entry->change().at_step() >= 0) {
        return absl::FailedPreconditionError(status.message());
      }
      return !own_.damage.ok() ? own_.damage
                               : absl::DataLossError(absl::StrCat(
                                     "the run in ", job_->place.directory,
                                     " has begun, but no worker has its files of a checkpoint; "
                                     "restore them, or name another directory"));
    }
    const MembershipAgent::View view = agent()->CurrentView();
    const bool starts = view.role == MembershipAgent::Role::kMember;
    if (view.role == MembershipAgent::Role::kDropped)
      return absl::AbortedError("the others have continued");
    if (!starts &&
        (view.role != MembershipAgent::Role::kLearner || (!is_live_ && !view.entry->starts_run())))
      continue;
    was_admitted_ = true;
    RETURN_IF_ERROR(job_->deployment->NoteAdmission(*job_->plan(), job_->place.directory));
    keys_.reset();
    return starts ? agent()->LastStart() : view.change;
  }
}

absl::Status MembershipSession::CheckForEnd(bool is_member) {
  const int64_t start = agent()->LastStart();
  const std::optional<std::string> bytes = agent()->PublishedValue(start, kEndKey);
  const bool is_first_look = !job_->earlier_end;
  if (is_first_look) job_->earlier_end = bytes ? start : -1;
  RunEnd end;
  if (!bytes || !end.ParseFromString(*bytes)) return absl::OkStatus();
  const auto status = static_cast<RunStatus>(end.status());
  if (start != *job_->earlier_end) {
    if (is_member && status != RunStatus::kFailed)
      return absl::OkStatus();  // It is about to end too.
  } else {
    if (!is_first_look) return absl::OkStatus();
    ASSIGN_OR_RETURN(const bool has_ended,
                     job_->deployment->HasEnded(*job_->plan(), job_->place, end, own_.latest_step));
    if (!has_ended) return absl::OkStatus();
  }
  end_ = std::move(end);
  return absl::AbortedError("the run has ended");
}

absl::Status MembershipSession::CheckWhileWaiting() {
  const MembershipAgent::View view = agent()->CurrentView();
  const bool is_member = view.role == MembershipAgent::Role::kMember;
  if (has_store_) RETURN_IF_ERROR(CheckForEnd(is_member));
  if (keys_) RETURN_IF_ERROR(keys_->Look(Launch()->rank));
  // Members that are too few to train have saved a checkpoint, so they may time out. Time in which
  // this process was suspended does not count.
  const bool lacks_store = !has_store_ || (is_member && view.link == nullptr);
  const bool waits =
      lacks_store ||
      (is_member ? view.is_applied && view.entry->change().worker_size() < job_->min_workers()
                 : view.role != MembershipAgent::Role::kLearner);
  const absl::Time now = absl::Now();
  const absl::Duration elapsed = std::min(now - last_check_, absl::Seconds(1));
  // Another site's job may be queued for hours, which explains neither of these obstacles.
  const bool is_blocked = is_member ? lacks_store : agent()->IsShutOut();
  const bool is_limited = is_blocked || !agent()->options().rules.awaits_absent_sites;
  waited_ = waits ? waited_ + elapsed : absl::ZeroDuration();
  limited_wait_ = waits && is_limited ? limited_wait_ + elapsed : absl::ZeroDuration();
  last_check_ = now;
  if (!was_admitted_ && waited_ > absl::Seconds(10) && !has_notified_) {
    has_notified_ = true;
    job_->deployment->SayThatStartWaits(job_->place.directory);
  }
  if (!has_given_up()) return absl::OkStatus();
  const std::string obstacle = agent()->ObstacleToAdmission();
  return absl::AbortedError(absl::StrCat(
      "worker ", Launch()->rank, " has waited ", absl::FormatDuration(timeout_), " for ",
      lacks_store ? "the store: its sites are down or cut off, or the run has ended"
      : !obstacle.empty()
          ? obstacle
          : absl::StrCat("others, as the run needs ", job_->min_workers(), " workers"),
      "; start it again to resume from the latest checkpoint. The limit is twice ", kTimeoutSetting,
      ", and at least ten minutes"));
}

void MembershipSession::End(RunStatus status, const std::string& summary) {
  RunEnd end;
  end.set_run_name(job_->run_name());
  end.set_status(static_cast<int>(status));
  end.set_summary(summary);
  const CheckpointDirectory checkpoints(job_->place.directory);
  if (const std::vector<int64_t> steps = checkpoints.Steps(); !steps.empty()) {
    end.set_manifest(ReadFile(checkpoints.Path(steps[0], kCheckpointManifestFile)).value_or(""));
  }
  if (status != RunStatus::kInterrupted) {
    const int64_t start = agent()->LastStart();
    agent()->Publish(start, kEndKey, end.SerializeAsString());
    // The store keeps no order, and a member exits once all are done. Without this record, the
    // sites would take another experiment of the same name for a resume.
    const absl::Time deadline = absl::Now() + network_.silence;
    while (!agent()->PublishedValue(start, kEndKey) && absl::Now() < deadline) agent()->Pause();
    agent()->NoteEnd();
  }
  members_->Leave(/*waits=*/true);
}

void MembershipSession::Fail(const absl::Status& reason) {
  RunEnd end;
  end.set_status(static_cast<int>(RunStatus::kFailed));
  end.set_code(static_cast<int>(reason.code()));
  end.set_error(std::string(reason.message()));
  const int64_t start = agent()->LastStart();
  // An error that only follows from another worker's must not be the first.
  const absl::Time says = absl::Now() + absl::Seconds(absl::IsAborted(reason) ? 2 : 0);
  while (!agent()->PublishedValue(start, kEndKey) && absl::Now() < says + network_.silence) {
    if (absl::Now() >= says) agent()->Publish(start, kEndKey, end.SerializeAsString());
    agent()->Pause();
  }
  members_->Leave(/*waits=*/false);
}

bool MembershipSession::MayTryAgain(const absl::Status& status) {
  if (members_ == nullptr || end_ || has_given_up()) return false;
  const MembershipAgent::Role role = agent()->CurrentView().role;
  if (was_admitted_ && role != MembershipAgent::Role::kMember &&
      role != MembershipAgent::Role::kLearner)
    return true;
  return role != MembershipAgent::Role::kMember &&
         (absl::IsAborted(status) || absl::IsUnavailable(status));
}

}  // namespace starling
