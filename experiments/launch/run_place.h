// Where a training writes its results, and the checkpoint that it goes on from.
#ifndef EXPERIMENTS_LAUNCH_RUN_PLACE_H_
#define EXPERIMENTS_LAUNCH_RUN_PLACE_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/launch/disks/disk_place.h"
#include "experiments/launch/flags.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/run/resume.h"

namespace starling {

struct RunPlaceOptions {
  std::string run_dir, resume;
  bool accept_changes = false;

  void AddTo(Flags* flags);

  // Returns the directory of the run that --resume names, or "" if it names none.
  std::string ResumedRun() const;
};

struct RunPlace {
  std::string directory;
  std::optional<ResumeRequest> resume;

  // Returns whether the training goes on in the directory of its earlier part.
  bool Continues() const;

  DiskPlace OnOwnDisk() const;

  // Returns the place of one arm. The arm may have no checkpoint, because it may not have begun
  // yet.
  RunPlace Arm(const std::string& name) const;
};

// Returns the place that the options name, or a new one for a run of `config`. An INVALID_ARGUMENT
// error names the flag that is wrong.
absl::StatusOr<RunPlace> FindPlace(const RunPlaceOptions& options, const Experiment& config);

// Makes or opens the directory of `place`. Its errors are those of RunDirectory.
absl::StatusOr<std::unique_ptr<RunDirectory>> MakeDirectory(const RunPlace& place);

// Returns whether the workers of a run are processes that must find each other in its directory.
// Those that torchrun has started can do without, unless the run survives losses.
bool MustMeet(const Experiment& config);

// Returns INVALID_ARGUMENT if something keeps the workers from finding each other, so that nobody
// waits in vain. `config` is resolved, and has had so many `arms`.
absl::Status CheckCanMeet(const RunPlaceOptions& options, const RunPlace& place,
                          const Experiment& config, int arms);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_RUN_PLACE_H_
