#include "experiments/sweep/expansion/expander.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/output/combination_label.h"
#include "experiments/plan/assignments.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/sweep/expansion/metric_check.h"
#include "experiments/sweep/expansion/run_id.h"

namespace starling {

Expander::Expander(const SweepDefinition& definition, std::vector<std::string> columns)
    : sweep_(definition.sweep),
      stored_runs_(definition.stored_runs),
      preflight_(*definition.preflight) {
  base_.format = definition.origin.format;
  base_.config = sweep_.base();
  base_.locations = definition.base_locations;
  expansion_.columns = std::move(columns);
}

absl::StatusOr<std::vector<SweepRun>> Expander::MakeRuns(SweepCombination* combination,
                                                         const std::vector<int>& seeds,
                                                         std::string* why_excluded) {
  ASSIGN_OR_RETURN(Job job, MakeJob(*combination, why_excluded));
  std::vector<SweepRun> runs;
  if (!why_excluded->empty()) return runs;
  std::vector<std::string> ids;
  for (const int seed : seeds) {
    SweepRun& run = runs.emplace_back();
    run.combination = static_cast<int>(expansion_.combinations.size());
    run.config = job.config;
    run.seed = job.config.seed() + seed;
    run.config.set_seed(run.seed);
    run.fingerprints = job.plan->fingerprints;
    run.format = base_.format;
    const std::string id = RunId(run.config, run.fingerprints, combination->assignments);
    const std::string stored_id =
        stored_runs_.IdOf(run.config, run.fingerprints, combination->assignments);
    run.id = stored_runs_.IdForModules(stored_id, run.config, &job.upgrade_notes);
    run.has_earlier_id = run.id == stored_id && stored_id != id;
    ids.push_back(run.id);
  }
  RETURN_IF_ERROR(preflight_.Verify(ids, &job));
  combination->notes = std::move(job.notes);
  combination->upgrade_notes = std::move(job.upgrade_notes);
  return runs;
}

absl::Status Expander::Add(SweepCombination combination, const std::vector<int>& seeds) {
  std::string reason;
  absl::StatusOr<std::vector<SweepRun>> runs = MakeRuns(&combination, seeds, &reason);
  if (!runs.ok()) {
    if (!sweep_.drop_illegal() || !absl::IsInvalidArgument(runs.status())) {
      const std::string point = CombinationLabel(expansion_.columns, combination.values);
      return WithContext(runs.status(), point.empty() ? "base" : point);
    }
    reason = std::string(runs.status().message());
  }
  if (!reason.empty()) {
    expansion_.dropped.push_back({std::move(combination.values), std::move(reason)});
    return absl::OkStatus();
  }
  for (const SweepRun& run : *runs) {
    const auto [same, is_new] = points_.insert({run.id, combination.values});
    if (is_new) continue;
    reason = "the same run as " + CombinationLabel(expansion_.columns, same->second);
    expansion_.dropped.push_back({std::move(combination.values), std::move(reason), same->second});
    return absl::OkStatus();
  }
  expansion_.combinations.push_back(std::move(combination));
  for (SweepRun& run : *runs) expansion_.runs.push_back(std::move(run));
  return absl::OkStatus();
}

Expansion Expander::Take() {
  ForgetRuns();
  Expansion empty;
  empty.columns = expansion_.columns;
  return std::exchange(expansion_, std::move(empty));
}

absl::StatusOr<Expansion> Expander::Finish() {
  RETURN_IF_ERROR(CheckHasRuns(expansion_));
  return Take();
}

absl::StatusOr<Experiment> Expander::ConfigWith(const std::vector<std::string>& assignments) const {
  ASSIGN_OR_RETURN(Job job, Vary(base_, assignments));
  return std::move(job.config);
}

absl::StatusOr<Job> Expander::MakeJob(const SweepCombination& combination,
                                      std::string* why_excluded) {
  ASSIGN_OR_RETURN(Job job, Vary(base_, combination.assignments));
  *why_excluded = WhyExcluded(job.config);
  if (!why_excluded->empty()) return job;
  RETURN_IF_ERROR(PlanWithoutVerifying(&job));
  RETURN_IF_ERROR(CheckTargets(absl::MakeConstSpan(&job, 1)));
  RETURN_IF_ERROR(CheckMetric(*job.plan, sweep_.metric()));
  if (Tunes(sweep_)) RETURN_IF_ERROR(CheckMetric(*job.plan, sweep_.tune_metric()));
  for (const std::string& metric :
       {sweep_.metric(), sweep_.tune_metric(), sweep_.early_stopping().metric()}) {
    RETURN_IF_ERROR(CheckMetricDirection(sweep_.base(), job.config, metric));
  }
  dataset_ = job.plan->dataset;
  return job;
}

std::string Expander::WhyExcluded(const Experiment& config) const {
  for (const Exclusion& exclusion : sweep_.exclude()) {
    Experiment before = config, after = config;
    std::vector<std::string> notes;
    bool holds = true;
    const std::vector<std::string> conditions(exclusion.when().begin(), exclusion.when().end());
    for (const std::string& when : RewriteAssignments(base_.format, config, conditions)) {
      holds = holds && SetExperimentField(&after, when, &notes).ok();
    }
    UpgradeConfig(base_.format, &after);
    // Resolving fills in defaults, so that they count as values.
    holds = holds && ResolveExperiment({}, &before, &notes).ok() &&
            ResolveExperiment({}, &after, &notes).ok();
    if (holds && PrintText(before) == PrintText(after)) {
      return exclusion.reason().empty()
                 ? absl::StrCat("excluded: ", absl::StrJoin(exclusion.when(), ", "))
                 : exclusion.reason();
    }
  }
  return "";
}

absl::Status CheckHasRuns(const Expansion& expansion) {
  if (!expansion.runs.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "no combination is left; the first was dropped because: ", expansion.dropped[0].reason));
}

}  // namespace starling
