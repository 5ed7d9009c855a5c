// Finds the checkpoint that a run goes on from, for `train --resume`.
#ifndef EXPERIMENTS_TRAINING_RUN_RESUME_H_
#define EXPERIMENTS_TRAINING_RUN_RESUME_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/plan.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

// What the user wants to be different from here on. The length of the run, which workers take part
// after the checkpoint, and all that changes no bit of a step (ClearHow in identity.h) may always
// be different.
enum class Accept {
  kNothing,
  kSettings,  // fields of the config, such as the learning rate
  kAll,       // also what the files hold that the config names, and the data
};

// Says which checkpoint the user wants to go on from.
struct ResumeRequest {
  std::string source;          // path of the run that has made the checkpoint
  int64_t step = -1;           // its step; -1 for the newest checkpoint that is not damaged
  bool may_be_absent = false;  // whether a run without a checkpoint may start anew
  Accept accept = Accept::kNothing;

  // Takes the place of CheckpointDirectory::CheckFiles if the files lie on several disks.
  std::function<absl::Status(const CheckpointManifest&)> check_files = nullptr;
};

// A checkpoint that is complete, not damaged, and of the same experiment, apart from accepted
// changes. These have been added to the manifest.
struct ResumePoint {
  std::string source;  // absolute path of the run that has made it
  CheckpointManifest manifest;
};

// Finds the checkpoint that `plan` can go on from, and checks all of its files. The result is
// absent if there is no checkpoint and the request allows that. Damaged checkpoints are passed
// over, and `notes` says so.
//
// The error is DATA_LOSS if all checkpoints are damaged, and NOT_FOUND if there is none. It is
// FAILED_PRECONDITION if the checkpoint belongs to another experiment. The error then lists all
// changes that the request does not accept, and says what can be done. Some changes can never be
// accepted, because the saved state has no meaning after them: another number of workers, another
// algorithm, optimizer or model, and whatever gives the state another shape.
absl::StatusOr<std::optional<ResumePoint>> FindResumePoint(const ResumeRequest& request,
                                                           const Plan& plan,
                                                           std::vector<std::string>* notes);

// Returns the FAILED_PRECONDITION with which FindResumePoint would refuse this checkpoint of a run
// with min_workers, so that a worker knows before it writes anything. Faults are not compared,
// since the rendezvous sets them, and the checkpoint's files need not be in `run_directory`.
absl::Status CheckBeforeMeeting(const std::string& run_directory, CheckpointManifest manifest,
                                const Plan& plan, Accept accept);

// Returns the differences between the configs that affect the bits of a step. Paths are none.
std::vector<ConfigDifference> FindConfigDifferences(Experiment before, Experiment now);

// Makes the record of a run that goes on say from which weights it began, also if the user has not
// named them again.
void KeepStartingWeights(const ResumePoint& point, Plan* plan);

// Returns whether the run that has made the checkpoint has the settings and the end of `plan`.
bool HasSameCourse(const CheckpointManifest& manifest, const Plan& plan);

// Returns whether the run at `run_directory` has trained this plan to its end.
bool IsFinished(const std::string& run_directory, const Plan& plan);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_RESUME_H_
