#include "experiments/fault_tolerance/local_checkpoints.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/plan/faults/faults.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/record/era_log.h"
#include "experiments/training/history/elastic_trainer.h"
#include "experiments/training/run/resume.h"
#include "google/protobuf/util/message_differencer.h"

namespace starling {
namespace {

Experiment RecordedIn(const CheckpointManifest& manifest) {
  Experiment recorded;
  // CheckBeforeMeeting has read it.
  ParseInFormat(manifest.format, manifest.config, "", &recorded).IgnoreError();
  return recorded;
}

std::string SavedAloneFile(const std::string& directory) {
  return WorkersDirectory(directory) + "/saved-alone";
}

}  // namespace

absl::StatusOr<LocalCheckpoints> FindLocalCheckpoints(const ElasticJob& job) {
  const CheckpointDirectory directory(job.place.directory);
  LocalCheckpoints own;
  for (const int64_t step : directory.Steps()) {
    own.latest_step = std::max(own.latest_step, step);
    absl::StatusOr<CheckpointManifest> manifest = directory.ReadManifest(step);
    absl::Status status = manifest.status();
    // Passing over a checkpoint of a newer format would delete it.
    if (absl::IsFailedPrecondition(status)) return status;
    if (status.ok() && own.usable.empty()) {
      RETURN_IF_ERROR(CheckBeforeMeeting(job.place.directory, *manifest, *job.plan(),
                                         job.place.resume->accept));
    }
    if (status.ok()) {
      const std::optional<CheckpointManifest> part = job.deployment->OwnPart(*manifest);
      if (!part) continue;
      status = directory.CheckFiles(*part);
    }
    if (status.ok()) {
      own.usable.push_back(*std::move(manifest));
      if (!job.deployment->has_own_disk()) break;
    } else if (own.usable.empty()) {
      own.damaged_steps.push_back(step);
      own.notes.push_back(
          absl::StrCat("checkpoint ", directory.Path(step), " is passed over: ", status.message()));
      own.damage.Update(absl::DataLossError(absl::StrCat("no checkpoint of ", job.place.directory,
                                                         " can be used: ", status.message())));
    }
  }
  const Faults& faults = job.job->config.faults();
  if (own.latest_step < 0 && faults.leave_size() + faults.change_size() > 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(faults.leave_size() > 0 ? "faults.leave" : "faults.change",
                     ": a run with min_workers writes down itself who leaves; to repeat one, use "
                     "--set backend.name=threads"));
  }
  return own;
}

bool IsScanOutdated(const LocalCheckpoints& own, const std::vector<int64_t>& steps) {
  const int64_t latest_step = steps.empty() ? -1 : steps[0];
  if (latest_step == own.latest_step) return false;
  for (const int64_t step : steps) {
    if (absl::c_linear_search(own.damaged_steps, step)) continue;
    return own.usable.empty() || step != own.usable[0].step;
  }
  return true;
}

Faults HistoryUpTo(const CheckpointManifest* manifest, const Experiment& config) {
  Faults faults = config.faults();
  faults.clear_leave();
  faults.clear_change();
  if (manifest == nullptr) return faults;
  Experiment recorded = RecordedIn(*manifest);
  const auto& changes = recorded.faults().change();
  const int applied = std::min(changes.size(), ChangesAppliedIn(*manifest, recorded.faults()));
  faults.mutable_change()->Add(changes.begin(), changes.begin() + applied);
  KeepFaultsBefore(manifest->step, &recorded);
  *faults.mutable_leave() = recorded.faults().leave();
  return faults;
}

bool IsInHistory(const CheckpointManifest& manifest, const Faults& faults) {
  Experiment own = RecordedIn(manifest);
  Experiment run;
  *run.mutable_faults() = faults;
  for (Experiment* config : {&own, &run}) KeepFaultsBefore(manifest.step, config);
  return google::protobuf::util::MessageDifferencer::Equals(own.faults(), run.faults());
}

absl::Status NoteSavingAlone(const std::string& directory, int64_t step) {
  return WriteFileAtomically(SavedAloneFile(directory), absl::StrCat(step));
}

bool WasSavedAlone(const std::string& directory, const CheckpointManifest& manifest) {
  return WritersOf(manifest).size() == 1 &&
         ReadFile(SavedAloneFile(directory)).value_or("") == absl::StrCat(manifest.step);
}

}  // namespace starling
