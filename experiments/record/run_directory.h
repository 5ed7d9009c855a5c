// The directory in which one run writes down everything about itself:
//
//   config.textproto   resolved, complete, re-runnable       command.txt    what was typed
//   manifest.json      commit, versions, CPU, flags, times   STATUS         one word, below
//   metrics.jsonl/csv, events.out.tfevents.*                 summary.json   last, when it ended
//   source.patch       what was in no commit                 digests.jsonl  if asked for
//   python/            the user's Python files
//
// A file that is about the whole run is written under a temporary name and then renamed, so that a
// half-written file never looks finished. While a process writes a run, the directory also holds a
// file `.lock`. A `.lock` that a killed process left behind does no harm.
#ifndef EXPERIMENTS_RECORD_RUN_DIRECTORY_H_
#define EXPERIMENTS_RECORD_RUN_DIRECTORY_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/files/file_io.h"

namespace starling {

inline constexpr char kSummaryFile[] = "summary.json";

enum class RunStatus { kRunning, kDone, kDiverged, kFailed, kInterrupted };

// "running", "done", "diverged", "failed", "interrupted".
absl::string_view RunStatusName(RunStatus status);

class RunDirectory {
 public:
  // Makes the directory `path` and its parents, writes STATUS "running", and locks the directory
  // against a second writer. The lock (flock) ends with the process. A run never overwrites another
  // one: the result is FAILED_PRECONDITION if the directory is not empty or another process has the
  // lock. Other errors are FileError's, with path and reason.
  static absl::StatusOr<std::unique_ptr<RunDirectory>> Create(const std::string& path);

  // Does the same for a directory that may already hold a run, which the caller wants to continue.
  // Nothing but the lock changes there, and the caller sets the status. The result is
  // FAILED_PRECONDITION also if the directory holds something that is no run.
  static absl::StatusOr<std::unique_ptr<RunDirectory>> Open(const std::string& path);

  // Returns the error that Create would return because the directory holds something.
  static absl::Status CheckNew(const std::string& path);

  // Takes the lock from a process that has it but does not write any more, because it is frozen or
  // has lost its network.
  static void TakeLock(const std::string& path);

  // Writes summary.json and then STATUS of the run at `path`, without its lock.
  static absl::Status End(const std::string& path, RunStatus status, absl::string_view summary,
                          Until until = Until::kOnDisk);

  // Returns the word in STATUS of the run at `path`, or "" if there is no such file.
  static std::string StatusAt(const std::string& path);

  // Returns "" while the run at `path` goes on, or may go on after an interruption. Otherwise
  // returns a text that only this end of the run has. A run that goes on after its end has the same
  // text until it has begun, and another one when it ends again.
  static std::string EndAt(const std::string& path);

  // Returns an unused path `<base>/<name>/<YYYYmmdd-HHMMSS>-<hash6>` and makes nothing. The time is
  // local. The hash is that of `config_text`, so one sees which runs had equal configs. Characters
  // of `name` other than letters, digits and "._-" become "_". If a run began in the same second,
  // "-2",
  // "-3" and so on follow.
  static std::string DefaultPath(absl::string_view base, absl::string_view name,
                                 absl::string_view config_text);

  ~RunDirectory();
  RunDirectory(const RunDirectory&) = delete;
  RunDirectory& operator=(const RunDirectory&) = delete;

  const std::string& path() const { return path_; }
  std::string File(absl::string_view name) const;  // the path of a file in the directory

  // Writes a whole file, as WriteFileAtomically does.
  absl::Status Write(absl::string_view name, absl::string_view contents) const;
  absl::Status SetStatus(RunStatus status) const;

 private:
  static absl::StatusOr<std::unique_ptr<RunDirectory>> Lock(
      const std::string& path, absl::Status (*check)(const std::string& path));
  RunDirectory(std::string path, int lock) : path_(std::move(path)), lock_(lock) {}

  std::string path_;
  int lock_;  // file descriptor
};

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_RUN_DIRECTORY_H_
