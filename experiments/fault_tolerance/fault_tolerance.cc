#include "experiments/fault_tolerance/fault_tolerance.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/live/rules.h"
#include "core/events.h"
#include "core/status.h"
#include "experiments/fault_tolerance/live_participant.h"
#include "experiments/fault_tolerance/restarting_participant.h"
#include "experiments/fault_tolerance/session.h"
#include "experiments/fault_tolerance/worker_supervisor.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/training/history/elastic_trainer.h"

namespace starling {
namespace {

absl::StatusOr<ElasticOutcome> HandleMissedEnd(const ElasticJob& job, const RunEnd& end) {
  const auto status = static_cast<RunStatus>(end.status());
  const absl::Status failure(static_cast<absl::StatusCode>(end.code()), end.error());
  RETURN_IF_ERROR(job.deployment->NoteMissedEnd(*job.plan(), job.place.directory, end, failure));
  RETURN_IF_ERROR(failure);
  return ElasticOutcome{std::nullopt, status == RunStatus::kDone ? 0 : 1};
}

// Makes one try. The result is absent if another one is to follow.
absl::StatusOr<std::optional<ElasticOutcome>> TryToTrain(ElasticJob* job, bool is_live,
                                                         absl::Status* why) {
  MembershipSession session(job, is_live);
  absl::StatusOr<RunResult> result;
  bool survives = false;
  if (is_live) {
    result = LiveParticipant(job, &session).Run();
  } else {
    RestartingParticipant participant(job, &session);
    result = participant.Run();
    survives = session.members() != nullptr && participant.Survives(result.status());
  }
  *why = result.status();
  if (result.ok()) {
    if (result->goes_on && !job->stopper->requested()) return std::nullopt;
    return ElasticOutcome{*std::move(result)};
  }
  if (job->deployment->has_own_user() || !session.was_admitted())
    SetLead(true);  // Nobody else tells the user.
  if (session.end()) return HandleMissedEnd(*job, *session.end());
  if (session.has_given_up()) {
    Complain(result.status());
    return ElasticOutcome{std::nullopt, kResumableExitCode};
  }
  if (survives || session.MayTryAgain(result.status())) return std::nullopt;
  return result.status();
}

}  // namespace

absl::StatusOr<std::optional<int>> SuperviseIfNeeded(const Deployment& deployment,
                                                     const ConfigOptions& config,
                                                     const BuiltInConfig& built_in,
                                                     const RunPlaceOptions& place,
                                                     std::vector<std::string> command_line) {
  RETURN_IF_ERROR(Launch().status());
  if (Launch()->size == 1 || std::getenv(kWorkerVariable) != nullptr) return std::nullopt;
  ASSIGN_OR_RETURN(Job job, LoadBase(config, built_in));
  if (!MustMeet(job.config) || !job.config.has_min_workers()) return std::nullopt;
  const int arms = job.config.arm_size();
  RETURN_IF_ERROR(ResolveExperiment(job.locations, &job.config, &job.notes));
  ASSIGN_OR_RETURN(const RunPlace found, FindPlace(place, job.config));
  RETURN_IF_ERROR(CheckCanMeet(place, found, job.config, arms));
  command_line[0] = ProgramFile();
  command_line.insert(command_line.end(), {"--run_dir=" + found.directory, "--resume=auto"});
  RequestEventsOfWorkers();
  return deployment.Supervise(found.directory, command_line);
}

absl::StatusOr<ElasticOutcome> TrainThroughFailures(ElasticJob job) {
  constexpr int kMostTries = 12;
  const bool is_live = ObstacleToLiveMembers(*job.plan()).empty();
  if (job.deployment->has_own_user() && job.job->config.has_min_workers())
    job.stopper->LeaveAlone();
  const CheckpointDirectory checkpoints(job.place.directory);
  std::vector<int64_t> saved = checkpoints.Steps();
  int tries = 0;  // since the last checkpoint
  std::optional<RetryBackoff> backoff(std::in_place);
  absl::Duration pause;
  for (;;) {
    job.stopper->set_can_end_now(true);
    if (job.stopper->requested()) return ElasticOutcome{std::nullopt, job.stopper->ExitCode()};
    absl::SleepFor(pause);
    absl::Status why;
    ASSIGN_OR_RETURN(std::optional<ElasticOutcome> outcome, TryToTrain(&job, is_live, &why));
    if (outcome) return *std::move(outcome);
    tries = checkpoints.Steps() == saved ? tries + 1 : 1;
    saved = checkpoints.Steps();
    if (!is_live && tries >= kMostTries) {
      const absl::Status failure = absl::AbortedError(absl::StrCat(
          "the workers have started ", tries,
          " times since the last checkpoint, and the run has failed: ", why.message()));
      WriteFailure(*job.plan(), failure, job.place.directory);
      return failure;
    }
    // Here every change restarts all workers, so the first restarts are not failures.
    if (!is_live && tries <= 2) backoff.emplace();
    pause = backoff->AfterFailure(absl::Now());
  }
}

}  // namespace starling
