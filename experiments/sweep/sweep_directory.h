// The directory of a sweep. All that launchers must agree on is in files here. So several launchers
// may work on one sweep, also on several machines, and any of them may die at any moment:
//
//   sweep.textproto       the definition with its base
//   sweep.json            format version, title, metric, build, recipes
//   configs/<id>.textproto, runs/<id>/, logs/<id>.log        one of each for every run that was
//   started claims/<id>           a file that the launcher of the run has locked (flock)
//   outcomes/<id>.json    how the run ended; only runs that are over have this file
//   runs.csv  summary.csv  differences.csv  report.html      the results
//   logs/notes.txt  equivalents.csv                          what the report says beside them
//
// Every file is written whole or not at all.
#ifndef EXPERIMENTS_SWEEP_SWEEP_DIRECTORY_H_
#define EXPERIMENTS_SWEEP_SWEEP_DIRECTORY_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/files/file_lock.h"
#include "experiments/sweep/origin.h"
#include "experiments/sweep/sweep.pb.h"

namespace starling {

enum class RunState {
  kPending,      // nobody has started the run
  kRunning,      // a launcher has claimed it
  kInterrupted,  // somebody has started it, but nobody runs it now
  kFailed,
  kStopped,   // it was stopped early because other runs were better
  kDiverged,  // its loss became infinite or NaN, which is a result as well
  kDone
};

// Returns "pending", "running", "interrupted", "failed", "stopped", "diverged" or "done".
absl::string_view RunStateName(RunState state);

// Returns whether the run has a result, so that nothing is left to do for it.
inline bool IsFinished(RunState state) {
  return state == RunState::kDone || state == RunState::kDiverged || state == RunState::kStopped;
}

// How a run ended.
struct SweepOutcome {
  RunState state = RunState::kDone;  // kDone, kDiverged, kStopped or kFailed
  std::string reason;                // why it was stopped or has failed
  int attempts = 1;                  // how often it has been tried
};

class SweepDirectory {
 public:
  explicit SweepDirectory(std::string path) : path_(std::move(path)) {}

  // Makes the directory, or joins the sweep that is already in it. Axes, arms and seeds may have
  // changed since, because the id of a run says what the run is. Returns FAILED_PRECONDITION if the
  // sweep in the directory had another base, with what differs, if another `build` of the program
  // began it and `accept_build` is false, or if the directory holds something else.
  absl::Status Begin(const Sweep& sweep, const std::string& build, bool accept_build,
                     const SweepOrigin& origin = {}) const;

  // The runs that the pre-flight checks have refused (expansion/preflight.h).
  std::string RefusalsPath() const { return File("logs/refusals.csv"); }

  // Makes the checks of Begin, and writes nothing.
  absl::Status CheckMayBegin(const Sweep& sweep, const std::string& build, bool accept_build) const;

  // Returns the origin of the sweep in the directory, and nothing if there is none. Returns
  // FAILED_PRECONDITION if it has a newer format.
  absl::StatusOr<std::optional<SweepOrigin>> ReadOrigin() const;

  const std::string& path() const { return path_; }
  std::string File(absl::string_view name) const;
  std::string RunPath(absl::string_view id) const;
  std::string LogPath(absl::string_view id) const;
  std::string ConfigPath(absl::string_view id) const;

  RunState StateOf(absl::string_view id) const;

  // Returns how a run ended, and nothing if it is not over. A damaged file is DATA_LOSS.
  absl::StatusOr<std::optional<SweepOutcome>> ReadOutcome(absl::string_view id) const;
  absl::Status WriteOutcome(absl::string_view id, const SweepOutcome& outcome) const;

  // Returns a lock that gives the right to run `id` and to write its outcome. Returns null while
  // another launcher has that lock, or while a process that a dead launcher left behind still
  // writes the run.
  absl::StatusOr<std::unique_ptr<FileLock>> Claim(absl::string_view id) const;

 private:
  std::string path_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_SWEEP_DIRECTORY_H_
