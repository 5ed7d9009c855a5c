#include "experiments/record/checkpoints/go_back.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

std::vector<fs::path> EntriesOfFolder(const fs::path& folder) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    entries.push_back(entry->path());
  }
  return entries;
}

// last_checkpoint is written after the manifest, so it also vouches for one that has been lost.
std::vector<int64_t> CommittedAfter(const fs::path& run, int64_t step) {
  const CheckpointDirectory directory(run.string());
  std::vector<int64_t> steps = directory.Steps();
  const int64_t last = CheckpointDirectory::StepOf(std::string(absl::StripAsciiWhitespace(
      ReadFile((run / "checkpoints/last_checkpoint").string()).value_or(""))));
  for (const fs::path& entry : EntriesOfFolder(run / "checkpoints")) {
    const int64_t found = CheckpointDirectory::StepOf(entry.string());
    if (found >= 0 && found <= last) steps.push_back(found);
  }
  std::sort(steps.begin(), steps.end());
  steps.erase(std::unique(steps.begin(), steps.end()), steps.end());
  steps.erase(steps.begin(), std::upper_bound(steps.begin(), steps.end(), step));
  return steps;
}

// Returns -1 unless the summary says that the run is done.
int64_t StepsWhenDone(const fs::path& summary_file) {
  const Json summary = ReadJsonObject(summary_file.string());
  const bool is_done = summary.contains("status") && summary["status"] == "done" &&
                       summary.contains("steps") && summary["steps"].is_number_integer();
  return is_done ? summary["steps"].get<int64_t>() : -1;
}

absl::StatusOr<fs::path> NewAsideFolder(const fs::path& run) {
  for (int number = 1;; ++number) {
    const fs::path folder = run / "set_aside" / absl::StrCat(number);
    std::error_code error;
    if (fs::exists(folder, error)) continue;
    fs::create_directories(folder / "checkpoints", error);
    if (error) return FileError(error.value(), "make", folder.string());
    return folder;
  }
}

// Whether resuming cuts or rewrites the file. Others, such as exported models, stay as they are.
bool IsRewrittenOnResume(const std::string& name) {
  for (const char* ending : {".jsonl", ".csv", ".json", ".textproto", ".patch", ".starling"}) {
    if (absl::EndsWith(name, ending)) return name[0] != '.';
  }
  return name == "python";
}

absl::Status CopyRecordAside(const fs::path& run, const fs::path& aside) {
  std::error_code error;
  for (const fs::path& file : EntriesOfFolder(run)) {
    if (!IsRewrittenOnResume(file.filename().string())) continue;
    fs::copy(file, aside / file.filename(), fs::copy_options::recursive, error);
    if (error) return FileError(error.value(), "set aside", file.string());
  }
  for (const fs::path& file : EntriesOfFolder(run / "checkpoints")) {
    if (!absl::StartsWith(file.filename().string(), "frozen")) continue;
    const fs::path link = aside / "checkpoints" / file.filename();
    fs::create_hard_link(file, link, error);
    if (error) fs::copy_file(file, link, error);
    if (error) return FileError(error.value(), "set aside", file.string());
  }
  return absl::OkStatus();
}

// `checkpoints` may be a link to another file system, which rename cannot leave.
absl::Status MoveCheckpointAside(const std::string& from, const std::string& to) {
  std::error_code error;
  fs::rename(from, to, error);
  if (error == std::errc::cross_device_link) fs::copy(from, to, fs::copy_options::recursive, error);
  return error ? FileError(error.value(), "set aside", from) : absl::OkStatus();
}

}  // namespace

absl::Status GoBackTo(const std::string& run_directory, int64_t step) {
  const fs::path run = run_directory, summary = run / "summary.json";
  const CheckpointDirectory directory(run_directory);
  const std::vector<int64_t> later = CommittedAfter(run, step);
  const int64_t reached = std::max(later.empty() ? -1 : later.back(), StepsWhenDone(summary));
  if (reached > step) {
    ASSIGN_OR_RETURN(const fs::path aside, NewAsideFolder(run));
    RETURN_IF_ERROR(CopyRecordAside(run, aside));
    for (const int64_t each : later) {
      RETURN_IF_ERROR(MoveCheckpointAside(directory.Path(each),
                                          CheckpointDirectory(aside.string()).Path(each)));
    }
    // Both describe what has just been set aside.
    std::error_code absent;
    fs::remove(summary, absent);
    const fs::path last = run / "checkpoints/last_checkpoint";
    fs::remove(last, absent);
    if (step >= 0 && fs::exists(directory.Path(step), absent)) {
      RETURN_IF_ERROR(WriteFileAtomically(
          last.string(), fs::path(directory.Path(step)).filename().string() + "\n"));
    }
    const std::string note =
        absl::StrCat("note: the run goes back from step ", reached, " to step ",
                     std::max<int64_t>(step, 0), "; what it had is kept in ", aside.string(), "\n");
    std::fputs(note.c_str(), stderr);
  }
  return directory.RemoveAfter(step);
}

}  // namespace starling
