#include "experiments/replay/replayer.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/backend_facts.h"
#include "core/status.h"
#include "experiments/launch/group_participant.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/lap_log.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/run/resume.h"
#include "experiments/training/run/run.h"

namespace starling {
namespace {

// Switches off everything that the purpose does not need. This changes no bit of the results,
// unless they depend on timing. Then saving and measuring must take their time again, so they stay
// on.
void Tailor(ReplayOptions::Purpose purpose, Plan* plan) {
  const bool depends_on_timing = !plan->facts.deterministic;
  Experiment* config = &plan->config;
  const int kept = depends_on_timing ? config->checkpoint().keep() : 0;
  const bool saves = purpose == ReplayOptions::Purpose::kState;
  config->mutable_checkpoint()->set_keep(saves ? std::max(1, kept) : kept);
  config->clear_metric_sink();
  if (purpose == ReplayOptions::Purpose::kRepeat) {
    // Measuring sends messages again, so the replay must measure as often as the run did.
    config->add_metric_sink()->set_name("jsonl");
    return;
  }
  Train* train = config->mutable_train();
  train->set_digest_every_steps(saves && !depends_on_timing ? 0 : 1);
  if (depends_on_timing) return;
  config->mutable_checkpoint()->set_every_steps(0);
  train->set_consensus_every_steps(0);
  if (train->continue_from_average()) return;
  train->set_eval_every_steps(0);
  plan->eval_every_steps = 0;
}

// Returns the run's newest checkpoint that is not after `step`.
absl::StatusOr<std::optional<ResumePoint>> PointBefore(const RecordedRun& run, int64_t step,
                                                       const Plan& plan) {
  for (const int64_t saved : CheckpointDirectory(run.path).Steps()) {
    if (saved > step) continue;
    std::vector<std::string> notes;  // about damaged checkpoints; an older one does as well
    auto point = FindResumePoint({run.path, saved, false}, plan, &notes);
    if (point.ok() || !absl::IsDataLoss(point.status())) return point;
  }
  return std::nullopt;
}

PlannedEnd EndOf(const RecordedRun& run, int64_t until_step) {
  const bool whole = until_step >= run.steps && run.ended_as_planned;
  return {std::min(run.steps > 0 ? run.steps : INT64_MAX, until_step),
          whole ? StopReason::kOutOfTime : StopReason::kRequested};
}

}  // namespace

BuiltInConfig ConfigOf(const RecordedRun& run) {
  return {run.File("config.textproto"), run.config};
}

ConfigOptions ConfigOptionsOf(const RecordedRun& run, const std::vector<std::string>& set,
                              const WorkerOptions& workers) {
  ConfigOptions options;
  const bool has_processes =
      workers.StartsProcesses() || (Launch().ok() && !Launch()->launcher.empty());
  // A replay has no run directory to meet in. A run on GPUs stays there, or its bits would differ.
  const BackendFacts backend = BackendFactsOf(run.experiment.backend());
  if (!backend.on_gpu && (backend.fault_tolerant || (backend.needs_launcher && !has_processes))) {
    options.set.push_back(
        absl::StrCat("backend={name: \"", has_processes ? "mpi" : "threads", "\"}"));
  }
  options.set.insert(options.set.end(), set.begin(), set.end());
  return options;
}

absl::Status CheckData(const RecordedRun& run, const Jobs& jobs) {
  RETURN_IF_ERROR(CheckData(jobs));
  const Plan& plan = *jobs.list[0].plan;
  for (const auto& [name, before] : run.fingerprints) {
    const auto now = plan.fingerprints.find(name);
    if (now == plan.fingerprints.end() || now->second == before || IsHow(name)) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        SubjectOf(name, plan.config), " had fingerprint ", before, " when ", run.path,
        " was made, and has ", now->second, " here: a replay would train on something else"));
  }
  return absl::OkStatus();
}

absl::StatusOr<Replayed> Replay(const RecordedRun& run, const ReplayOptions& options) {
  ASSIGN_OR_RETURN(Jobs jobs,
                   PlanJobs(ConfigOptionsOf(run, options.set, options.workers), ConfigOf(run)));
  RETURN_IF_ERROR(CheckData(run, jobs));
  Plan& plan = *jobs.list[0].plan;
  Tailor(options.purpose, &plan);
  if (plan.config.train().has_sync_seconds()) {
    ASSIGN_OR_RETURN(plan.recorded_laps, ReadLaps(run.File(kLapFile)));
  }

  RunOptions how;
  how.cores = options.workers.Cores();
  how.command_line = options.command_line;
  how.end = EndOf(run, options.until_step);
  Replayed replayed;
  replayed.backend = plan.config.backend().name();
  replayed.has_validation = plan.dataset->size(Split::kValidation) > 0;
  replayed.deterministic =
      plan.facts.deterministic ||
      (run.backend == replayed.backend && BackendFactsOf(plan.config.backend()).simulated);
  std::optional<ResumePoint> point;
  if (options.from_step > 0) {
    if (options.from_step >= how.end->step) {
      return absl::InvalidArgumentError(absl::StrCat("--from_step is ", options.from_step, ", but ",
                                                     run.path, " has made ", run.steps, " steps"));
    }
    ASSIGN_OR_RETURN(point, PointBefore(run, options.from_step, plan));
    if (point) replayed.first_step = point->manifest.step;
  }
  if (!point && !run.changes.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        run.path,
        " has not had one config from its beginning, so it cannot be replayed from there:\n  ",
        absl::StrJoin(run.changes, "\n  "),
        "\n  --from_step=N replays what comes after its checkpoint of step N"));
  }
  GroupOptions group;
  group.failed = [](const absl::Status& reason) { Complain(reason); };
  group.open = [&](RunDisks*) -> absl::StatusOr<Output> {
    if (!IsLead()) return Output();
    ASSIGN_OR_RETURN(auto directory, RunDirectory::Create(options.directory));
    return Output{std::move(directory), point};
  };
  Progress progress(stderr, isatty(STDERR_FILENO) != 0);
  how.progress = &progress;
  ASSIGN_OR_RETURN(replayed.result, GroupParticipant(&plan, group, how).Run());
  return replayed;
}

}  // namespace starling
