// `starling train` trains one experiment, or its arms one after the other.
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "comm/backend_facts.h"
#include "core/config/text.h"
#include "core/events.h"
#include "core/files/file_io.h"
#include "core/memory/exhaustion.h"
#include "core/status.h"
#include "experiments/commands/arm_comparison.h"
#include "experiments/commands/commands.h"
#include "experiments/fault_tolerance/deployment.h"
#include "experiments/fault_tolerance/fault_tolerance.h"
#include "experiments/launch/group_participant.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/local_workers.h"
#include "experiments/launch/meeting_terms.h"
#include "experiments/launch/memory_check.h"
#include "experiments/launch/options.h"
#include "experiments/launch/private_data.h"
#include "experiments/launch/recorded_cpu.h"
#include "experiments/launch/run_place.h"
#include "experiments/launch/stopper.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/plan_text.h"
#include "experiments/prediction/step_prediction.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "experiments/record/record_files.h"
#include "experiments/record/target.h"
#include "experiments/training/run/earlier_record.h"
#include "experiments/training/run/resume.h"
#include "experiments/training/run/run.h"

namespace starling {
namespace {

struct TrainOptions {
  ConfigOptions config;
  WorkerOptions workers;
  CpuOption cpu;
  MemoryOption memory;
  RunPlaceOptions place;
  std::string init_from, site;
  bool dry_run = false, timeline = false;

  void AddTo(Flags* flags) {
    config.AddTo(flags);
    place.AddTo(flags);
    flags->Add("init_from", &init_from, "initial weights: a run, checkpoint or .safetensors");
    flags->Add("site", &site, "train as this site: its folder from `starling sites`");
    flags->Add("dry_run", &dry_run, "print the resolved config and plan; do not train");
    flags->Add("timeline", &timeline, "write trace.json, for ui.perfetto.dev");
    workers.AddTo(flags);
    cpu.AddTo(flags);
    memory.AddTo(flags);
  }
};

void PrintResult(const RunResult& result, const Plan& plan) {
  if (!result.message.empty()) {
    std::printf("%s: %s\n", std::string(RunStatusName(result.status)).c_str(),
                result.message.c_str());
  }
  if (result.sim_seconds) {
    std::printf(
        "simulated: %.6g s, %.6g ms per step (measuring and checkpoints take no time)\n",
        *result.sim_seconds,
        *result.sim_seconds * 1e3 / static_cast<double>(std::max<int64_t>(result.steps, 1)));
  }
  // Simulations that compute nothing but time have no training loss.
  if (result.status != RunStatus::kDone) return;
  if (std::isnan(result.train_loss) && !result.evaluated) return;
  for (const Evaluation::UserScore& score : result.test.user_scores) {
    std::printf("test %s %.5g\n", score.name.c_str(), score.value);
  }
  if (result.test.bleu) std::printf("test BLEU %.2f, ", *result.test.bleu);
  if (result.test.accuracy) std::printf("test accuracy %.4f, ", *result.test.accuracy);
  if (result.test.mrr) {
    std::printf("test MRR %.4f, hits at 10 %.4f, ", *result.test.mrr, *result.test.hits_at_10);
  }
  if (result.test.perplexity) std::printf("test perplexity %.5g, ", *result.test.perplexity);
  std::printf("%s, train loss %.6g, %d steps in %.1f s\n",
              result.evaluated ? absl::StrFormat("test loss %.6g", result.test.loss).c_str()
                               : "nothing to test",
              result.train_loss, static_cast<int>(result.steps), result.wall_seconds);
  const auto megabytes = [&](int64_t bytes) {
    return static_cast<double>(bytes) / plan.config.workers() / 1e6;
  };
  const OverheadBytes& overhead = result.overhead;
  std::printf("%.4g MB sent per worker, state digest %016lx\n", megabytes(result.bytes_sent),
              static_cast<unsigned long>(result.state_digest));
  std::printf("%.4g MB with measuring (%.3g), checkpoints (%.3g) and control (%.3g)\n",
              megabytes(result.bytes_sent + overhead.total()), megabytes(overhead.measurement),
              megabytes(overhead.checkpoints), megabytes(overhead.control));
  std::printf("%s", TargetText(plan.config, result).c_str());
}

// Returns whether the job was trained to its end before, so that nothing is left to do.
bool IsFinished(const RunPlace& place, const Job& job) {
  return place.Continues() && place.resume->step < 0 && IsFinished(place.directory, *job.plan);
}

// Writes the predicted step time of a simulated run into its directory, where the run's report
// finds it. There is none for steps that solve for layers, for thin models, and for replicas that
// are cut in different ways.
absl::Status WritePrediction(const Plan& plan, const RunDirectory& directory) {
  if (plan.facts.solves_layers || plan.facts.deals_units || !plan.rooms.empty()) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const auto simulated, SimulatedSetting(plan));
  if (!simulated) return absl::OkStatus();
  ASSIGN_OR_RETURN(const StepPrediction prediction, PredictStep(plan, *simulated));
  return directory.Write("prediction.json",
                         StepPredictionJson(simulated->cluster.name(), prediction,
                                            WhatPredictionsLeaveOut(plan.config)));
}

// Makes the directory of a run, finds the checkpoint that it goes on from, and shows its plan. If
// the run only goes on after a loss, it shows `news` instead. Only the lead does this. `disks` is
// null if all processes see its directory.
absl::StatusOr<Output> OpenOutput(const Deployment& deployment, const Job& job,
                                  const RunPlace& place, RunDisks* disks,
                                  const std::string& news = "") {
  if (!IsLead()) return Output();
  Output output;
  // A run that goes on in its own directory locks this before it looks for a checkpoint there. A
  // new directory is made only when there is a checkpoint that fits.
  if (place.Continues()) {
    ASSIGN_OR_RETURN(output.directory, MakeDirectory(place));
  }
  std::vector<std::string> notes = job.notes;
  absl::Status found;
  if (disks != nullptr && !deployment.has_own_disk()) {
    notes.push_back(absl::StrCat(
        "this run directory is not shared with workers ",
        absl::StrJoin(disks->WorkersOnOtherDisks(), ", "),
        ", which save into their own --run_dir; --resume needs each on the same disk again"));
  }
  if (place.resume) {
    ResumeRequest request = *place.resume;
    if (disks != nullptr) {
      request.check_files = [disks](const CheckpointManifest& manifest) {
        return disks->Check(manifest);
      };
    }
    auto point = FindResumePoint(request, *job.plan, &notes);
    found = point.status();
    if (point.ok()) output.resume = *std::move(point);
    if (output.resume) KeepStartingWeights(*output.resume, job.plan.get());
  }
  if (found.ok()) {
    if (output.directory == nullptr) {
      ASSIGN_OR_RETURN(output.directory, MakeDirectory(place));
    }
    if (place.Continues() && news.empty()) {
      RETURN_IF_ERROR(KeepEarlierRecord(job.plan->config, *output.directory,
                                        output.resume ? &*output.resume : nullptr,
                                        place.resume->accept, &notes));
    }
    RETURN_IF_ERROR(WritePrediction(*job.plan, *output.directory));
    if (!news.empty()) {
      std::fprintf(stderr, "%s", news.c_str());
      return output;
    }
    std::fprintf(stderr, "%s%s",
                 job.name.empty() ? "" : absl::StrCat("\narm ", job.name, "\n").c_str(),
                 PlanText(*job.plan).c_str());
  }
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  RETURN_IF_ERROR(found);
  return output;
}

// Returns whether one of the plan's notes is the algorithm's warning about its settings.
bool AlgorithmWarns(const Plan& plan) {
  return plan.facts.warning &&
         !plan.facts.warning(plan.layout, static_cast<int>(plan.replicas.size())).empty();
}

int DryRun(const Jobs& jobs) {
  for (const Job& job : jobs.list) {
    if (!job.name.empty()) std::printf("# arm %s\n", job.name.c_str());
    for (const std::string& note : job.notes) std::printf("# note: %s\n", note.c_str());
    if (AlgorithmWarns(*job.plan)) std::puts("# algorithm_warns: true");
    std::printf("%s\n", WithFormat(PrintText(job.config)).c_str());
    std::string plan = PlanText(*job.plan);
    plan.pop_back();
    std::printf("# %s\n\n", absl::StrReplaceAll(plan, {{"\n", "\n# "}}).c_str());
  }
  return 0;
}

// Makes the runs of one `starling train`.
class Training {
 public:
  Training(const TrainOptions& options, const Call& call, const Deployment& deployment,
           const RunPlace& place, Stopper* stopper, PrivateData* private_data)
      : options_(options),
        call_(call),
        deployment_(deployment),
        place_(place),
        stopper_(stopper),
        private_data_(private_data) {}

  // Trains the only run. Returns the exit code.
  absl::StatusOr<int> RunOne(const Job& job) {
    if (MustMeet(job.config) && deployment_.SurvivesFailures(*job.plan, place_)) {
      const auto open = [&](const RunPlace& place, RunDisks* disks, const std::string& news) {
        return OpenOutput(deployment_, job, place, disks, news);
      };
      ASSIGN_OR_RETURN(
          const ElasticOutcome outcome,
          TrainThroughFailures(
              {&job, &deployment_, stopper_, private_data_, place_, RunOptionsOf(), open, {}}));
      return outcome.result ? Report(job, *outcome.result) : outcome.exit_code;
    }
    if (MustMeet(job.config)) {
      const absl::Status met = Meet(job);
      if (!absl::IsUnavailable(met)) RETURN_IF_ERROR(met);
      if (!met.ok()) {
        Complain(met);
        return kResumableExitCode;
      }
    }
    ASSIGN_OR_RETURN(const RunResult result, Run(job, place_, [&](RunDisks* disks) {
                       return OpenOutput(deployment_, job, place_, disks);
                     }));
    return Report(job, result);
  }

  // Trains all arms that are not finished yet, and compares all arms. If one arm fails, the next
  // ones still run. Returns the exit code.
  absl::StatusOr<int> RunArms(const Jobs& arms) {
    // The directory of all arms. The lead makes it before the first arm begins.
    std::unique_ptr<RunDirectory> root;
    bool has_begun = false;
    const auto begin_record = [&]() -> absl::Status {
      if (root == nullptr || has_begun) return absl::OkStatus();
      // Only a single run has a manifest.
      if (ReadFile(root->File("manifest.json")).ok()) {
        ASSIGN_OR_RETURN(const std::string copy, CopyRecord(root->path()));
        std::fprintf(stderr, "note: the record that this replaces is kept in %s\n", copy.c_str());
      }
      RETURN_IF_ERROR(
          root->Write("config.textproto", WithFormat(PrintText(arms.config), arms.list[0].format)));
      has_begun = true;
      return root->SetStatus(RunStatus::kRunning);
    };
    int code = 0;
    RunStatus status = RunStatus::kDone;
    for (const Job& job : arms.list) {
      const RunPlace place = place_.Arm(job.name);
      if (IsFinished(place, job)) continue;
      if (stopper_->requested()) {
        code = stopper_->ExitCode();
        status = RunStatus::kInterrupted;
        break;
      }
      const auto open = [&](RunDisks* disks) -> absl::StatusOr<Output> {
        if (IsLead() && root == nullptr) {
          ASSIGN_OR_RETURN(root, MakeDirectory(place_));
        }
        // An arm that is refused leaves the record of an earlier comparison as it is.
        if (!place_.Continues()) RETURN_IF_ERROR(begin_record());
        ASSIGN_OR_RETURN(Output output, OpenOutput(deployment_, job, place, disks));
        RETURN_IF_ERROR(begin_record());
        return output;
      };
      const absl::StatusOr<RunResult> result = Run(job, place, open);
      if (!result.ok()) {
        code = Complain(result.status());
        status = RunStatus::kFailed;
        // Processes that have failed together cannot train together again.
        if (root == nullptr || Launch()->size != 1) break;
        continue;
      }
      if (CodeOf(result->status) != 0) {
        code = CodeOf(result->status);
        status = result->status;
      }
    }
    if (!has_begun) return code;
    const std::string table = CompareArms(arms, *root);
    std::printf("\n%s", table.c_str());
    absl::Status written = root->Write("comparison.txt", table);
    written.Update(root->SetStatus(status));
    RETURN_IF_ERROR(written);
    return End(code);
  }

 private:
  absl::Status Meet(const Job& job) {
    ASSIGN_OR_RETURN(const Network network, deployment_.FixedNetwork(*job.plan));
    stopper_->set_can_end_now(true);
    absl::StatusOr<std::unique_ptr<FixedMeeting>> meeting =
        OpenMeeting(*job.plan, place_.directory, network,
                    [this] { deployment_.SayThatStartWaits(place_.directory); });
    absl::StatusOr<Gathering> met = meeting.ok() ? (*meeting)->Join() : meeting.status();
    stopper_->set_can_end_now(false);
    SetLead(!met.ok() || Launch()->rank == 0);  // After an error nobody else may be there to tell.
    ASSIGN_OR_RETURN(gathering_, std::move(met));
    if (deployment_.has_own_user() && !IsLead()) {
      std::fprintf(stderr, "this site trains as worker %d; worker 0 shows the progress\n",
                   Launch()->rank);
    }
    return absl::OkStatus();
  }

  RunOptions RunOptionsOf() {
    progress_ = Progress(stderr, isatty(STDERR_FILENO) != 0);
    RunOptions options;
    options.cores = options_.workers.Cores();
    options.timeline = options_.timeline;
    options.command_line = call_.command_line;
    options.progress = &progress_;
    options.watch = [this](Monitor* monitor, const RunDirectory* directory) {
      stopper_->Watch(monitor, directory);
    };
    return options;
  }

  absl::StatusOr<RunResult> Run(const Job& job, const RunPlace& place,
                                const std::function<absl::StatusOr<Output>(RunDisks*)>& open) {
    GroupOptions group;
    group.open = open;
    if (gathering_) group.gathering = &*gathering_;
    // Without checkpoints only sites need a directory of their own. Others that have met share one.
    const bool on_several = Launch()->local_size != Launch()->size && !gathering_;
    if (deployment_.has_own_disk() || (on_several && job.plan->config.checkpoint().keep() > 0)) {
      group.disk = place.OnOwnDisk();
    }
    group.connected = [&](ProcessGroup* processes) -> absl::Status {
      return private_data_->Complete(job, processes);
    };
    group.failed = [this](const absl::Status& reason) {
      stopper_->Failed();
      Complain(reason);
    };
    return GroupParticipant(job.plan.get(), std::move(group), RunOptionsOf()).Run();
  }

  int Report(const Job& job, const RunResult& result) const {
    if (!IsLead() && deployment_.has_own_user()) {
      std::printf("%s, state digest %016lx\n", RunDirectory::StatusAt(place_.directory).c_str(),
                  static_cast<unsigned long>(result.state_digest));
      return End(CodeOf(result.status));
    }
    if (!IsLead()) return CodeOf(result.status);
    PrintResult(result, *job.plan);
    if (!result.sim_seconds) std::printf("%s", SimulatedTimeText(job, place_.directory).c_str());
    return End(CodeOf(result.status));
  }

  int CodeOf(RunStatus status) const {
    if (status == RunStatus::kDone) return 0;
    return status == RunStatus::kInterrupted ? stopper_->ExitCode() : 1;
  }

  int End(int code) const {
    std::printf("results: %s\n", place_.directory.c_str());
    SendResultsEvent(place_.directory);
    return code;
  }

  const TrainOptions& options_;
  const Call& call_;
  const Deployment& deployment_;
  const RunPlace& place_;
  Stopper* const stopper_;
  PrivateData* const private_data_;
  Progress progress_{stderr, false};
  std::optional<Gathering> gathering_;
};

// Returns whether --resume finds a checkpoint of an earlier part of this run.
bool HasBegun(const TrainOptions& options) {
  return options.place.resume == "auto" &&
         !CheckpointDirectory(UserPath(options.place.run_dir)).Steps().empty();
}

// Returns the options for the config, to which --init_from adds the file that it stands for. A run
// that has begun needs it no more, and it may have been deleted since.
absl::StatusOr<ConfigOptions> ConfigOf(const TrainOptions& options) {
  ConfigOptions config = options.config;
  config.resumed_run = options.place.ResumedRun();
  if (options.init_from.empty() || HasBegun(options)) return config;
  const auto file = FindWeights(UserPath(options.init_from));
  if (!file.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--init_from=", options.init_from, ": ", file.status().message()));
  }
  config.set.push_back(absl::StrCat("train.init_from=", *file));
  return config;
}

// Adds to each job a note on its memory, or refuses it. A dry run refuses nothing.
absl::Status NoteMemory(const TrainOptions& options, int processes_here, Jobs* jobs) {
  for (Job& job : jobs->list) {
    const auto note = CheckMemory(job, {options.memory.skip || options.dry_run}, processes_here);
    if (!note.ok() && !IsLead() && Launch()->local_rank == 0) {
      // The lead's machine may be larger, and then it has nothing to say.
      PrintAndSendError(absl::StrCat("worker ", Launch()->rank, ": ", note.status().message()));
    }
    RETURN_IF_ERROR(note.status());
    if (!note->empty()) job.notes.push_back(*note);
  }
  return absl::OkStatus();
}

absl::StatusOr<int> LaunchWorkers(const TrainOptions& options, const Call& call,
                                  ConfigOptions config) {
  ASSIGN_OR_RETURN(ProcessStart start, options.workers.StartOf(call.command_line));
  config.set.push_back(start.world_setting);
  const Planner planner = options.dry_run ? Planner() : PlanWithoutPrivateData;
  ASSIGN_OR_RETURN(Jobs jobs, PlanJobs(config, call.built_in, planner));
  RETURN_IF_ERROR(CheckTargets(jobs.list));
  RETURN_IF_ERROR(CheckSimulatedTime(jobs));
  if (options.workers.hosts.empty()) {
    RETURN_IF_ERROR(NoteMemory(options, options.workers.np, &jobs));
  }
  if (options.dry_run) return DryRun(jobs);
  RETURN_IF_ERROR(CheckData(jobs));
  const bool meet_in_directory = BackendFactsOf(jobs.config.backend()).fault_tolerant;
  if (meet_in_directory && options.place.run_dir.empty()) {
    ASSIGN_OR_RETURN(const RunPlace place, FindPlace(options.place, jobs.list[0].config));
    start.command.push_back("--run_dir=" + place.directory);
  }
  RequestEventsOfWorkers();
  if (!meet_in_directory || !options.workers.hosts.empty()) return RunProcesses(start.command);
  // What mpirun would start begins with this program.
  const auto program = std::find(start.command.begin(), start.command.end(), ProgramFile());
  return RunLocalWorkers(options.workers.np, {program, start.command.end()});
}

absl::StatusOr<int> TrainHere(const TrainOptions& options, const Call& call,
                              const ConfigOptions& config, const Deployment& deployment) {
  // The watcher must exist before any library starts threads of its own.
  Stopper stopper;
  // A site's parent passes every stop on as SIGUSR1, and over a long link stopping takes seconds.
  const auto report_stop = [&](const char* reason) {
    if (!deployment.has_own_user()) stopper.Report(reason);
  };
  InterruptWatcher watcher({[&](int signal) {
                              // Schedulers send SIGUSR1 before they end a job, so this is the last
                              // chance to see what the run was doing.
                              if (signal == SIGUSR1) report_stop("SIGUSR1; who waits for whom:");
                              stopper.First(signal);
                            },
                            [&] { report_stop("stopping takes long; who waits for whom:"); },
                            [&] { stopper.Second(); },
                            [&] { stopper.Report("SIGUSR2; who waits for whom:"); }});

  std::optional<MemoryWatch> memory_watch;
  if (!options.memory.Skips()) memory_watch.emplace();

  PrivateData private_data({config.resumed_run, options.place.accept_changes, options.memory});
  const auto prepare = [&](Job* job) {
    return options.dry_run ? PlanJob(job) : private_data.Prepare(job);
  };
  ASSIGN_OR_RETURN(Jobs jobs, PlanJobs(config, call.built_in, prepare));
  RETURN_IF_ERROR(CheckTargets(jobs.list));
  RETURN_IF_ERROR(CheckSimulatedTime(jobs));
  RETURN_IF_ERROR(NoteMemory(options, Launch()->local_size, &jobs));
  if (options.dry_run) return IsLead() ? DryRun(jobs) : 0;
  RETURN_IF_ERROR(CheckData(jobs));
  const Job& first = jobs.list[0];
  ASSIGN_OR_RETURN(const RunPlace place, FindPlace(options.place, first.config));
  const bool has_arms = !first.name.empty();
  if (std::all_of(jobs.list.begin(), jobs.list.end(), [&](const Job& job) {
        return IsFinished(has_arms ? place.Arm(job.name) : place, job);
      })) {
    if (!IsLead()) return 0;
    std::printf("%s: finished, nothing to do\n", place.directory.c_str());
    SendResultsEvent(place.directory);
    return 0;
  }
  if (MustMeet(first.config))
    RETURN_IF_ERROR(CheckCanMeet(options.place, place, first.config, jobs.config.arm_size()));
  Training training(options, call, deployment, place, &stopper, &private_data);
  return has_arms ? training.RunArms(jobs) : training.RunOne(first);
}

// Returns 0 if all is done, 1 if a run has failed or diverged, kResumableExitCode if a scheduler
// has stopped it, and kCtrlCExitCode if the user has.
absl::StatusOr<int> TrainOrPrint(const TrainOptions& options, const Call& call,
                                 const Deployment& deployment) {
  KeepMklBranchOf(options.place.ResumedRun());
  RETURN_IF_ERROR(options.cpu.Fix(call.argv));
  RETURN_IF_ERROR(options.workers.Check());
  ASSIGN_OR_RETURN(const ConfigOptions config, ConfigOf(options));
  if (options.workers.StartsProcesses()) return LaunchWorkers(options, call, config);
  RETURN_IF_ERROR(Launch().status());
  if (!options.dry_run) {
    ASSIGN_OR_RETURN(
        const std::optional<int> supervised,
        SuperviseIfNeeded(deployment, config, call.built_in, options.place, call.command_line));
    if (supervised) return *supervised;
  }
  return TrainHere(options, call, config, deployment);
}

// A site always resumes, so that one command starts and rejoins a run.
absl::StatusOr<int> TrainHereOrAtSite(const TrainOptions& given, const Call& call) {
  if (given.site.empty()) return TrainOrPrint(given, call, *InSharedDirectory());
  if (given.workers.StartsProcesses()) {
    return absl::InvalidArgumentError(
        "--site makes this machine one worker; leave --np and --hosts out");
  }
  if (given.place.run_dir.empty() && given.place.resume.empty() && !given.dry_run) {
    return absl::InvalidArgumentError(
        "--site needs --run_dir=DIR, where this site keeps its checkpoints");
  }
  ASSIGN_OR_RETURN(const auto site, BecomeSite(UserPath(given.site)));
  TrainOptions options = given;
  if (options.place.resume.empty() && !options.place.run_dir.empty()) options.place.resume = "auto";
  return TrainOrPrint(options, call, *site);
}

const bool registered =
    RegisterVerb({"train", "train [RUN_DIR] --config=FILE [--set PATH=VALUE]... [flags]",
                  "train a config, or compare its arms", "the config is --config=FILE"},
                 TrainHereOrAtSite);

}  // namespace
}  // namespace starling
