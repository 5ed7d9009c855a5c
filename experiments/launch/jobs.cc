#include "experiments/launch/jobs.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/plugin_table.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/recorded_recipe.h"
#include "experiments/plan/assignments.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/recipes/recipes.h"
#include "experiments/record/target.h"
#include "experiments/training/rehearsal/rehearsal.h"
#include "experiments/training/rehearsal/trial.h"
#include "glog/logging.h"

namespace starling {
namespace {

absl::Status ApplySet(const std::string& assignment, absl::string_view origin, Job* job) {
  RETURN_IF_ERROR(SetExperimentField(&job->config, assignment, &job->notes, &job->upgrade_notes));
  job->locations.Record(assignment.substr(0, assignment.find('=')),
                        absl::StrCat(origin, assignment));
  return absl::OkStatus();
}

// Fills in what sites need, where the config leaves it open.
absl::Status FollowSites(Job* base) {
  Experiment& config = base->config;
  const std::string backend = config.backend().name();
  if (!backend.empty() && backend != "threads" && backend != "tcp") {
    return absl::InvalidArgumentError(
        absl::StrCat("--site needs backend \"tcp\", but the config has \"", backend, "\""));
  }
  if (!config.has_workers()) config.set_workers(Launch()->size);
  // Each measurement costs several round trips.
  if (!config.train().has_consensus_every_steps())
    config.mutable_train()->set_consensus_every_steps(0);
  return backend == "tcp" ? absl::OkStatus() : SetField(&config, "backend.name=tcp", &base->notes);
}

// Chooses a backend for processes if a launcher has started this one and the config names none, or
// "threads". Each process is then one worker. With threads every process would train all workers.
absl::Status FollowLauncher(const ConfigOptions& options, Job* base) {
  RETURN_IF_ERROR(Launch().status());
  const LaunchEnvironment& launch = *Launch();
  if (launch.launcher == kSiteLauncher) return FollowSites(base);
  const std::string& backend = base->config.backend().name();
  if (launch.launcher.empty() || !(backend.empty() || backend == "threads"))
    return absl::OkStatus();
  const auto asked = [](const std::string& set) { return absl::StartsWith(set, "backend"); };
  if (std::any_of(options.set.begin(), options.set.end(), asked)) {
    return absl::InvalidArgumentError(
        absl::StrCat("--set backend.name=threads trains all workers in one process, but ",
                     launch.launcher, " has started several; leave one of both out"));
  }
  // torchrun sets the variables that the backend nccl starts from. MPI cannot start from them.
  const bool has_nccl = PluginTable::Global().Find("backend", "nccl") != nullptr;
  const std::string backend_for = launch.launcher == "torchrun" && has_nccl ? "nccl" : "mpi";
  if (IsLead()) {
    LOG_FIRST_N(INFO, 1) << "started by " << launch.launcher << ": backend " << backend_for;
  }
  return SetField(&base->config, "backend.name=" + backend_for, &base->notes);
}

// Returns an error if the backend simulates a cluster that does not exist or does not hold the
// workers.
absl::Status CheckSimulatedCluster(const Job& job) {
  const Experiment& config = job.config;
  const auto simulated = SimulationFactsOf(config.backend());
  absl::Status status = simulated.status();
  if (simulated.ok() && *simulated) {
    status = CheckPlaces((*simulated)->cluster, config.workers(), config.workers_per_node());
  }
  if (status.ok()) return status;
  const std::string backend = absl::StrCat("backend \"", config.backend().name(), "\": ");
  return ProblemsStatus({{"backend", absl::StrCat(backend, status.message())}}, job.locations);
}

// Returns the config as it stands in its file, with no newer defaults than those of `format`.
absl::StatusOr<Job> Load(const std::string& file_or_recipe, const BuiltInConfig& built_in,
                         int format) {
  Job base;
  if (file_or_recipe.empty()) {
    if (built_in.text.empty() || built_in.is_sweep) {
      return absl::InvalidArgumentError(
          "--config=FILE is missing; `starling list recipes` prints some that are ready to run");
    }
    ASSIGN_OR_RETURN(base.format, FormatOfText(built_in.text, built_in.file));
    RETURN_IF_ERROR(
        ParseInFormat(base.format, built_in.text, built_in.file, &base.config, &base.locations));
  } else {
    absl::Status loaded =
        LoadExperiment(file_or_recipe, &base.config, &base.locations, &base.format);
    if (!loaded.ok()) return absl::InvalidArgumentError(loaded.message());
  }
  base.format = std::min(base.format, format);
  return base;
}

absl::StatusOr<Job> WithOptions(const ConfigOptions& options, Job base) {
  for (const std::string& assignment : options.set) {
    RETURN_IF_ERROR(WithContext(ApplySet(assignment, "--set ", &base), "--set"));
  }
  RETURN_IF_ERROR(FollowLauncher(options, &base));
  // Arms may choose other plug-ins, so Vary upgrades each.
  if (base.config.arm().empty()) UpgradeConfig(base.format, &base.config);
  return base;
}

absl::Status AttachPlan(Job* job, std::shared_ptr<const Dataset> dataset) {
  ASSIGN_OR_RETURN(job->plan, MakePlan(job->config, job->locations, std::move(dataset)));
  Plan& plan = *job->plan;
  const auto interval = EarlierEvalInterval(job->format, plan.batches.steps_per_epoch);
  if (interval && !plan.config.train().has_eval_every_steps() &&
      *interval != plan.eval_every_steps) {
    plan.eval_every_steps = *interval;
    plan.config.mutable_train()->set_eval_every_steps(*interval);
  }
  return absl::OkStatus();
}

absl::Status ResolveAndPlan(const Planner& planner, Job* job) {
  RETURN_IF_ERROR(ResolveExperiment(job->locations, &job->config, &job->notes));
  RETURN_IF_ERROR(CheckSimulatedCluster(*job));
  return planner ? planner(job) : PlanJob(job);
}

}  // namespace

absl::StatusOr<Job> LoadBase(const ConfigOptions& options, const BuiltInConfig& built_in) {
  std::optional<int> begun;
  if (!options.resumed_run.empty()) {
    ASSIGN_OR_RETURN(begun, FirstFormatOfRun(options.resumed_run));
  }
  ASSIGN_OR_RETURN(Job given, Load(options.config, built_in, begun.value_or(kFormatVersion)));
  const Experiment recipe = given.config;
  absl::StatusOr<Job> base = WithOptions(options, std::move(given));
  if (!begun || !ResumesItsRecipe(options, built_in, recipe)) return base;

  auto recorded = Load(absl::StrCat(options.resumed_run, "/config.textproto"), {}, *begun);
  if (!recorded.ok()) return base;
  TakeLaunchSettings(recipe, &recorded->config);
  recorded = WithOptions(options, *std::move(recorded));
  if (!recorded.ok()) return base;
  const std::string changes =
      base.ok() ? RecipeChanges(options.resumed_run, recorded->config, base->config)
                : std::string(base.status().message());
  if (changes.empty()) return base;
  recorded->notes.push_back(absl::StrCat(
      "the run keeps the config that it recorded, although its recipe has changed: ", changes));
  return recorded;
}

std::vector<Problem> CheckArms(const google::protobuf::RepeatedPtrField<Arm>& arms) {
  std::vector<Problem> problems;
  std::set<std::string> names;
  for (int i = 0; i < arms.size(); ++i) {
    const Arm& arm = arms[i];
    const std::string at = absl::StrCat("arm[", i, "]");
    if (arm.name().empty()) {
      problems.push_back({at, absl::StrCat(at, " has no name")});
    } else if (!names.insert(arm.name()).second) {
      problems.push_back(
          {at, absl::StrCat(at, ".name is \"", arm.name(), "\", as that of an arm before it")});
    }
    for (const std::string& set : arm.set()) {
      if (absl::StrContains(set, '=')) continue;
      problems.push_back({at, absl::StrCat(at, ".set is \"", set, "\"; it must be path=value")});
    }
  }
  return problems;
}

absl::StatusOr<Job> Vary(const Job& base, const std::vector<std::string>& assignments) {
  Job job;
  job.config = base.config;
  job.config.clear_arm();
  job.format = base.format;
  job.locations = base.locations;
  job.notes = base.notes;
  job.upgrade_notes = base.upgrade_notes;
  const std::vector<std::string> rewritten =
      RewriteAssignments(job.format, base.config, assignments);
  for (const std::string& assignment : rewritten) RETURN_IF_ERROR(ApplySet(assignment, "", &job));
  UpgradeVariant(job.format, base.config, rewritten, &job.config);
  return job;
}

absl::Status PlanJob(Job* job, std::shared_ptr<const Dataset> dataset) {
  RETURN_IF_ERROR(AttachPlan(job, std::move(dataset)));
  return VerifyJob(job);
}

absl::Status PlanWithoutVerifying(Job* job) {
  return ResolveAndPlan([](Job* resolved) { return AttachPlan(resolved, nullptr); }, job);
}

absl::Status VerifyJob(Job* job) {
  ASSIGN_OR_RETURN(job->verified, VerifyPlan(job->plan.get(), job->locations));
  job->notes.insert(job->notes.end(), job->plan->notes.begin(), job->plan->notes.end());
  return absl::OkStatus();
}

absl::StatusOr<Jobs> PlanJobs(const ConfigOptions& options, const BuiltInConfig& built_in,
                              const Planner& planner) {
  ASSIGN_OR_RETURN(Job base, LoadBase(options, built_in));
  std::vector<Problem> problems = CheckArms(base.config.arm());
  for (int i = 0; i < base.config.arm_size(); ++i) {
    const std::string& name = base.config.arm(i).name();
    const auto fits = [](char c) { return absl::ascii_isalnum(c) || absl::StrContains("_-.", c); };
    if (name[0] != '.' && std::all_of(name.begin(), name.end(), fits)) continue;
    const std::string at = absl::StrCat("arm[", i, "].name");
    problems.push_back(
        {at, absl::StrCat(at, " is \"", name, "\"; it names a directory: letters, digits, _ - .")});
  }
  RETURN_IF_ERROR(ProblemsStatus(problems, base.locations));
  Jobs jobs;
  jobs.config = base.config;
  for (const Arm& arm : base.config.arm()) {
    const std::string context = absl::StrCat("arm \"", arm.name(), "\"");
    auto job = Vary(base, {arm.set().begin(), arm.set().end()});
    if (!job.ok()) return WithContext(job.status(), context);
    job->name = arm.name();
    RETURN_IF_ERROR(WithContext(ResolveAndPlan(planner, &*job), context));
    jobs.list.push_back(*std::move(job));
  }
  if (jobs.list.empty()) {
    RETURN_IF_ERROR(ResolveAndPlan(planner, &base));
    jobs.list.push_back(std::move(base));
  }
  return jobs;
}

absl::Status CheckTargets(absl::Span<const Job> jobs) {
  for (const Job& job : jobs) {
    const Plan& plan = *job.plan;
    const Train& train = plan.config.train();
    if (plan.dataset == nullptr) continue;
    if (train.target_case() == Train::TARGET_NOT_SET || !plan.dataset->Available().ok()) continue;
    std::string reason = WhyNoValidation(plan);
    const bool classes = plan.dataset->spec().classes > 0;
    if (reason.empty() && train.has_target_accuracy() && !classes) {
      reason = "the data have no classes; train.target_loss does without";
    }
    if (reason.empty() && train.has_target_mrr() && (classes || plan.dataset->spec().hops == 0)) {
      reason = "no edges of a graph are predicted; train.target_loss does without";
    }
    if (reason.empty()) continue;
    const std::string field = absl::StrCat("train.", TargetOf(train).field);
    const absl::Status problem = ProblemsStatus(
        {{field, absl::StrCat(field, ": nobody would see the run reach it, because ", reason)}},
        job.locations);
    return job.name.empty() ? problem
                            : WithContext(problem, absl::StrCat("arm \"", job.name, "\""));
  }
  return absl::OkStatus();
}

absl::Status CheckSimulatedTime(const Jobs& jobs) {
  for (const Job& job : jobs.list) {
    if (!job.config.has_simulated_time()) continue;
    const Experiment::SimulatedTime& time = job.config.simulated_time();
    if (time.cluster().empty() || !time.has_compute_ms()) {
      return ProblemsStatus({{"simulated_time",
                              "simulated_time needs both a cluster (`starling list cluster`) and "
                              "compute_ms, a worker's compute time per step"}},
                            job.locations);
    }
    const absl::Status loaded = LoadCluster(time.cluster()).status();
    if (loaded.ok()) continue;
    return ProblemsStatus(
        {{"simulated_time.cluster", absl::StrCat("simulated_time.cluster: ", loaded.message())}},
        job.locations);
  }
  return absl::OkStatus();
}

absl::Status CheckData(const Jobs& jobs) {
  for (const Job& job : jobs.list) {
    if (job.plan->dataset != nullptr) RETURN_IF_ERROR(job.plan->dataset->Available());
  }
  return TryModels(jobs, /*most_parameters=*/100'000'000);
}

absl::Status TryModels(const Jobs& jobs, int64_t most_parameters) {
  std::set<std::string> tried_configs;
  for (const Job& job : jobs.list) {
    if (job.plan->dataset == nullptr || job.plan->layout.parameters() > most_parameters) continue;
    // Arms often differ only in what no model notices.
    Experiment noticed = job.plan->config;
    noticed.clear_name();
    noticed.clear_algorithm();
    noticed.clear_optimizer();
    noticed.clear_schedule();
    noticed.clear_topology();
    noticed.clear_mixing();
    if (!tried_configs.insert(PrintText(noticed)).second) continue;
    const absl::Status tried = TryModel(*job.plan, job.locations);
    if (!tried.ok()) {
      return job.name.empty() ? tried : WithContext(tried, absl::StrCat("arm \"", job.name, "\""));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
