#include "experiments/launch/run_place.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "comm/backend_facts.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "experiments/launch/launch.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

void RunPlaceOptions::AddTo(Flags* flags) {
  flags->Add("run_dir", &run_dir, "run directory; default: runs/<name>/<date>-<hash>");
  flags->Add("resume", &resume,
             "resume from the latest checkpoint in --run_dir, or from the given run or checkpoint",
             "auto");
  flags->Add("accept_changes", &accept_changes,
             "resume even if settings, data or files have changed");
}

std::string RunPlaceOptions::ResumedRun() const {
  if (resume.empty()) return "";
  const auto place = FindPlace(*this, Experiment());
  return place.ok() ? place->resume->source : "";
}

bool RunPlace::Continues() const {
  namespace fs = std::filesystem;
  return resume && fs::weakly_canonical(resume->source) == fs::weakly_canonical(directory);
}

DiskPlace RunPlace::OnOwnDisk() const {
  const auto absolute = [](const std::string& path) {
    return std::filesystem::weakly_canonical(std::filesystem::absolute(path)).string();
  };
  return {absolute(directory), resume ? absolute(resume->source) : "",
          Launch()->launcher == kSiteLauncher};
}

RunPlace RunPlace::Arm(const std::string& name) const {
  RunPlace arm{absl::StrCat(directory, "/", name), std::nullopt};
  if (resume) {
    arm.resume = ResumeRequest{absl::StrCat(resume->source, "/", name), -1, true, resume->accept};
  }
  return arm;
}

absl::StatusOr<RunPlace> FindPlace(const RunPlaceOptions& options, const Experiment& config) {
  namespace fs = std::filesystem;
  RunPlace place;
  if (!options.run_dir.empty()) place.directory = UserPath(options.run_dir);
  if (options.resume == "auto") {
    if (options.run_dir.empty()) {
      return absl::InvalidArgumentError(
          "--resume continues the run in --run_dir=DIR, which is missing; or name the run: "
          "--resume=DIR");
    }
    place.resume = ResumeRequest{place.directory, -1, true};
  } else if (!options.resume.empty()) {
    const std::string path = UserPath(options.resume);
    std::error_code error;
    if (!fs::is_directory(path, error)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--resume=", options.resume, ": there is no such directory"));
    }
    place.resume = ResumeRequest{path, CheckpointDirectory::StepOf(path), false};
    if (place.resume->step >= 0) {
      place.resume->source = fs::canonical(path).parent_path().parent_path().string();
    }
    if (options.run_dir.empty()) place.directory = place.resume->source;
  } else if (options.run_dir.empty()) {
    place.directory = RunDirectory::DefaultPath(UserPath("runs"), config.name(), PrintText(config));
  }
  // In a new directory the results are those of an experiment of its own, so it may be another one.
  if (place.resume) {
    place.resume->accept = options.accept_changes ? Accept::kAll
                           : place.Continues()    ? Accept::kNothing
                                                  : Accept::kSettings;
  }
  return place;
}

absl::StatusOr<std::unique_ptr<RunDirectory>> MakeDirectory(const RunPlace& place) {
  return place.Continues() ? RunDirectory::Open(place.directory)
                           : RunDirectory::Create(place.directory);
}

bool MustMeet(const Experiment& config) {
  return BackendFactsOf(config.backend()).fault_tolerant && Launch()->size != 1 &&
         (Launch()->launcher != "torchrun" || config.has_min_workers());
}

absl::Status CheckCanMeet(const RunPlaceOptions& options, const RunPlace& place,
                          const Experiment& config, int arms) {
  if (arms > 0) {
    return absl::InvalidArgumentError(
        "backend \"tcp\" trains no arms; name one run, or compare the arms with backend \"mpi\"");
  }
  const int size = Launch()->size;
  if (Launch()->launcher == kSiteLauncher && size != config.workers()) {
    return absl::InvalidArgumentError(
        absl::StrCat("workers is ", config.workers(), ", but there are ", size,
                     " sites, each of which is one worker; add --set workers=", size));
  }
  if (size > 0 && size != config.workers()) {
    return absl::InvalidArgumentError(
        absl::StrCat("workers is ", config.workers(), ", but ", Launch()->launcher, " has started ",
                     size, " processes; start as many, or add --set workers=", size));
  }
  if (options.run_dir.empty() && options.resume.empty()) {
    return absl::InvalidArgumentError(
        "the workers of backend \"tcp\" find each other in the run's directory, which all machines "
        "must share; name it with --run_dir=DIR");
  }
  if (place.resume && (!place.Continues() || place.resume->step >= 0) && config.has_min_workers()) {
    return absl::InvalidArgumentError(
        "a run with min_workers resumes in its own directory, from its newest checkpoint; to begin "
        "a new run with the weights of another one, use --init_from");
  }
  return place.Continues() ? absl::OkStatus() : RunDirectory::CheckNew(place.directory);
}

}  // namespace starling
