#include "experiments/training/run/resume.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/faults/faults.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/migration/corrections.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "experiments/record/module_record.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/history/elastic_trainer.h"
#include "experiments/training/run/state_fit.h"
#include "google/protobuf/util/message_differencer.h"
#include "optim/schedule.h"

namespace starling {
namespace {

using ::google::protobuf::util::MessageDifferencer;

constexpr char kInitFrom[] = "train.init_from";

// Clears all fields that do not affect the bits of a step.
void ClearWhatMayDiffer(Experiment* config) {
  ClearHow(config);
  ClearPaths(config);
  Train* train = config->mutable_train();
  train->clear_epochs();
  train->clear_max_steps();
  train->clear_max_seconds();
  train->clear_schedule_steps();
  train->clear_eval_every_steps();
  train->clear_target();
  train->clear_stop_at_target();
}

// Returns the config of a checkpoint. Fields that did not exist when it was made have the values
// that do what its format did.
absl::StatusOr<Experiment> ConfigOf(const CheckpointManifest& manifest) {
  Experiment config;
  TextLocations locations;
  std::vector<std::string> notes;
  RETURN_IF_ERROR(
      ParseInFormat(manifest.format, manifest.config, "its config", &config, &locations));
  UpgradeConfig(manifest.format, &config);
  RETURN_IF_ERROR(ResolveExperiment(locations, &config, &notes));
  return config;
}

// Whether `path` is a field, or lies in one, that decides what the saved state means.
bool GivesStateItsMeaning(absl::string_view path) {
  for (absl::string_view field :
       {"workers", "algorithm.name", "optimizer.name", "model.name", "mixing.staleness",
        "train.dtype", "faults", "pipeline.stages", "pipeline.replicas", "pipeline.placement"}) {
    if (path == field || absl::StartsWith(path, absl::StrCat(field, "."))) return true;
  }
  return false;
}

// How a plan differs from the experiment that has made a checkpoint.
struct Changes {
  std::vector<std::string> all;  // such as "seed was 1 and is 2 now"
  bool of_contents = false;      // whether other data are read although the config has not changed
  bool of_meaning = false;       // see GivesStateItsMeaning
};

absl::StatusOr<Changes> ChangesSince(const CheckpointManifest& manifest, const Plan& plan,
                                     bool before_meeting = false) {
  ASSIGN_OR_RETURN(Experiment before, ConfigOf(manifest));
  Experiment after = plan.config;
  if (before_meeting) {
    before.clear_faults();
    after.clear_faults();
  }
  // From the checkpoint on others may take part, because workers have been lost or have come back.
  KeepFaultsBefore(manifest.step, &before);
  KeepFaultsBefore(manifest.step, &after);
  Changes changes;
  bool other_data = false, other_partition = false;
  for (const ConfigDifference& difference : FindConfigDifferences(before, after)) {
    changes.all.push_back(difference.text());
    changes.of_meaning = changes.of_meaning || GivesStateItsMeaning(difference.path);
    // Generated data depend on the seed and on the number of replicas.
    other_data = other_data || difference.path == "seed" || difference.path == "workers" ||
                 difference.path == "pipeline.stages" || difference.path == "pipeline.replicas" ||
                 absl::StartsWith(difference.path, "dataset");
    other_partition = other_partition || absl::StartsWith(difference.path, "partition");
  }
  // Only workers that keep their own pace save how far they are.
  changes.of_meaning = changes.of_meaning ||
                       before.train().has_sync_seconds() != plan.config.train().has_sync_seconds();
  for (const auto& [name, now] : plan.fingerprints) {
    const auto found = manifest.fingerprints.find(name);
    if (found == manifest.fingerprints.end() && name == kInitFrom) {
      changes.all.push_back(absl::StrCat(kInitFrom, " is given, but the run has begun without it"));
    }
    if (found == manifest.fingerprints.end() || found->second == now || IsHow(name)) continue;
    // A partition follows from the data, and both from the config.
    if (other_data && (name == "data" || name == "partition")) continue;
    if (other_partition && name == "partition") continue;
    changes.all.push_back(absl::StrCat("the contents of ", SubjectOf(name, plan.config),
                                       " have changed (fingerprint ", found->second, ", now ", now,
                                       ")"));
    changes.of_contents = true;
    other_data = other_data || name == "data";
  }
  return changes;
}

// Returns why the state in a checkpoint does not fit the plan, as CheckStateFits does.
absl::Status CheckStateFits(const CheckpointDirectory& directory,
                            const CheckpointManifest& manifest, const Plan& plan,
                            bool on_several_disks) {
  for (const std::vector<int>& replica : plan.replicas) {
    const std::string name = WorkerFile(replica[0]);  // the plan has the layout of the first stage
    if (manifest.checksums.count(name) == 0) continue;  // The worker was away.
    std::error_code error;
    if (on_several_disks && !std::filesystem::exists(directory.Path(manifest.step, name), error))
      continue;
    ASSIGN_OR_RETURN(const auto file, directory.OpenFile(manifest, name));
    return CheckStateFits(plan, file->tensors(), manifest.format);
  }
  return absl::OkStatus();
}

// Adds the changes since the checkpoint was made to its manifest, if the user accepts them.
absl::Status AcceptChanges(const CheckpointDirectory& directory, const Plan& plan,
                           const ResumeRequest& request, CheckpointManifest* manifest,
                           bool before_meeting = false) {
  const Accept accept = request.accept;
  const std::string path = directory.Path(manifest->step);
  auto changes = ChangesSince(*manifest, plan, before_meeting);
  const auto foreign = [&](const auto&... what) {
    return absl::FailedPreconditionError(
        absl::StrCat("checkpoint ", path, " is of another experiment: ", what...));
  };
  if (!changes.ok()) return foreign(changes.status().message());
  for (const RecordedModule& module : CompareModules(directory.run_directory(), plan.config)) {
    if (module.state != RecordedModule::State::kEdited) continue;
    changes->all.push_back(absl::StrCat("the contents of ", module.kept.path, " have changed"));
    changes->of_contents = true;
  }
  if (manifest->step > plan.steps) {
    return absl::FailedPreconditionError(absl::StrCat(
        "checkpoint ", path, " is after step ", manifest->step, ", but the config ends after ",
        plan.steps, "; train.max_steps or train.epochs can be raised"));
  }
  if (changes->all.empty()) return absl::OkStatus();
  const std::string all = absl::StrJoin(changes->all, "\n  ");
  const std::string anew =
      absl::StrCat("train --init_from=", path, " begins a new run with its weights");
  if (changes->of_meaning) {
    return foreign(all, "\n  its state cannot be used after such a change; ", anew);
  }
  // A plan for private data may be complete only after the meeting.
  const absl::Status fits = before_meeting && plan.dataset == nullptr
                                ? absl::OkStatus()
                                : CheckStateFits(directory, *manifest, plan,
                                                 before_meeting || request.check_files != nullptr);
  if (absl::IsFailedPrecondition(fits)) {
    return foreign(all, "\n  its state does not fit: ", fits.message(), "; ", anew);
  }
  RETURN_IF_ERROR(fits);
  if (accept == Accept::kNothing && !changes->of_contents) {
    return foreign(all,
                   "\n  --run_dir=DIR accepts that in a new directory, and "
                   "--accept_changes in the same one");
  }
  if (accept != Accept::kAll && changes->of_contents) {
    return foreign(all, "\n  --accept_changes accepts that, and manifest.json will say so");
  }
  for (const std::string& change : changes->all) {
    manifest->changes.push_back(absl::StrCat("from step ", manifest->step, " on: ", change));
  }
  return absl::OkStatus();
}

// Some schedules end with the run, so that another length changes the learning rate from here on.
// Adds this to the changes in the manifest, and returns what the user can do about it.
std::vector<std::string> NoteSchedule(const Plan& plan, CheckpointManifest* manifest) {
  const auto before = ConfigOf(*manifest);
  const PluginRef& schedule = plan.config.schedule();
  if (!before.ok() || !MessageDifferencer::Equals(before->schedule(), schedule)) return {};
  const int64_t per_epoch = plan.batches.steps_per_epoch;
  const int64_t old_steps = ScheduleSteps(before->train(), per_epoch);
  const int64_t steps = ScheduleSteps(plan.config.train(), per_epoch);
  const auto old = Registry<Schedule>::Global().Create(schedule, {old_steps, per_epoch});
  if (!old.ok()) return {};
  const auto differs = [&](int64_t step) {
    return (*old)->Factor(step) != plan.schedule->Factor(step);
  };
  if (!differs(manifest->step) && !differs(std::min(steps, old_steps))) return {};
  manifest->changes.push_back(absl::StrFormat(
      "from step %d on: schedule \"%s\" was made for %d steps and is made for %d now",
      manifest->step, schedule.name(), old_steps, steps));
  return {absl::StrFormat(
      "the learning rate resumes at %.2g of its full value instead of %.2g. --set "
      "train.schedule_steps=%d keeps the old schedule, and train --init_from=RUN begins a new run, "
      "which warms up again",
      plan.schedule->Factor(manifest->step), (*old)->Factor(manifest->step), old_steps)};
}

}  // namespace

std::vector<ConfigDifference> FindConfigDifferences(Experiment before, Experiment now) {
  ClearWhatMayDiffer(&before);
  ClearWhatMayDiffer(&now);
  if (before.has_pipeline() != now.has_pipeline()) {
    // The model of only one of them is cut, so that nothing but the number of stages compares.
    for (Experiment* config : {&before, &now}) {
      const int stages = StagesOf(*config);
      config->clear_pipeline();
      config->mutable_pipeline()->set_stages(stages);
    }
  }
  return Differences(before, now);
}

absl::StatusOr<std::optional<ResumePoint>> FindResumePoint(const ResumeRequest& request,
                                                           const Plan& plan,
                                                           std::vector<std::string>* notes) {
  const std::string source = std::filesystem::weakly_canonical(request.source).string();
  const CheckpointDirectory directory(source);
  std::vector<int64_t> steps = directory.Steps();
  if (request.step >= 0) steps = {request.step};
  absl::Status newest;
  for (int64_t step : steps) {
    auto manifest = directory.ReadManifest(step);
    absl::Status status = manifest.status();
    // Passing over a checkpoint of a newer format would delete it.
    if (absl::IsFailedPrecondition(status)) return status;
    const size_t earlier_changes = status.ok() ? manifest->changes.size() : 0;
    if (status.ok()) {
      status = AcceptChanges(directory, plan, request, &*manifest);
      if (!status.ok() && !absl::IsDataLoss(status)) return status;
    }
    if (status.ok()) {
      status =
          request.check_files ? request.check_files(*manifest) : directory.CheckFiles(*manifest);
      if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) return status;
    }
    if (status.ok()) {
      notes->push_back(absl::StrCat("resumes after step ", step, " of ", plan.steps, ", from ",
                                    directory.Path(step)));
      const std::vector<std::string> advice = NoteSchedule(plan, &*manifest);
      notes->insert(notes->end(), manifest->changes.begin() + earlier_changes,
                    manifest->changes.end());
      notes->insert(notes->end(), advice.begin(), advice.end());
      RunSymptoms symptoms;
      symptoms.stored_config = manifest->config;
      for (const std::string& correction :
           CorrectionsSince(manifest->format, plan.config, symptoms)) {
        notes->push_back(absl::StrCat("from here on the run has the ", correction));
      }
      return ResumePoint{source, *manifest};
    }
    notes->push_back(
        absl::StrCat("checkpoint ", directory.Path(step), " is passed over: ", status.message()));
    newest.Update(status);
  }
  if (!newest.ok()) {
    return absl::DataLossError(
        absl::StrCat("no checkpoint of ", source, " can be used: ", newest.message()));
  }
  if (request.may_be_absent) return std::nullopt;
  return NoCheckpointIn(source, "resume from");
}

absl::Status CheckBeforeMeeting(const std::string& run_directory, CheckpointManifest manifest,
                                const Plan& plan, Accept accept) {
  absl::Status status =
      AcceptChanges(CheckpointDirectory(run_directory), plan, {run_directory, -1, true, accept},
                    &manifest, /*before_meeting=*/true);
  return absl::IsDataLoss(status) ? absl::OkStatus() : status;  // Damage is passed over later.
}

void KeepStartingWeights(const ResumePoint& point, Plan* plan) {
  const auto config = ConfigOf(point.manifest);
  if (!config.ok() || !config->train().has_init_from() || plan->config.train().has_init_from()) {
    return;
  }
  plan->config.mutable_train()->set_init_from(config->train().init_from());
  const auto found = point.manifest.fingerprints.find(kInitFrom);
  if (found != point.manifest.fingerprints.end()) plan->fingerprints.insert(*found);
}

bool IsFinished(const std::string& run_directory, const Plan& plan) {
  if (RunDirectory::StatusAt(run_directory) != RunStatusName(RunStatus::kDone)) return false;
  const CheckpointDirectory directory(run_directory);
  const std::vector<int64_t> steps = directory.Steps();
  if (steps.empty()) return false;
  const auto manifest = directory.ReadManifest(steps[0]);
  return manifest.ok() && HasSameCourse(*manifest, plan);
}

bool HasSameCourse(const CheckpointManifest& manifest, const Plan& plan) {
  if (manifest.step > plan.steps) return false;
  // A run that survives failures adds them to its config.
  const Faults& faults = plan.config.faults();
  const bool writes_faults =
      faults.leave().empty() && faults.change().empty() &&
      (plan.config.has_min_workers() || manifest.metrics.count(kHistoryPosition) > 0);
  const auto changes = ChangesSince(manifest, plan, /*before_meeting=*/writes_faults);
  if (!changes.ok() || !changes->all.empty()) return false;
  const auto config = ConfigOf(manifest);
  const auto length = [](const Train& train) {
    Train length;
    if (train.stop_at_target()) length.set_stop_at_target(true);
    if (train.has_target_loss()) length.set_target_loss(train.target_loss());
    if (train.has_target_accuracy()) length.set_target_accuracy(train.target_accuracy());
    if (train.has_target_mrr()) length.set_target_mrr(train.target_mrr());
    if (train.has_epochs()) length.set_epochs(train.epochs());
    if (train.has_max_steps()) length.set_max_steps(train.max_steps());
    if (train.has_max_seconds()) length.set_max_seconds(train.max_seconds());
    return length;
  };
  return config.ok() &&
         MessageDifferencer::Equals(length(config->train()), length(plan.config.train()));
}

}  // namespace starling
