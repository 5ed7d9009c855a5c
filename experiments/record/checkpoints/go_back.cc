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
#include "experiments/record/record_files.h"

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

// Returns the latest step of the committed work that going back to `step` would lose, or `step`.
int64_t StepReached(const fs::path& run, int64_t step) {
  const std::vector<int64_t> later = CommittedAfter(run, step);
  return std::max(later.empty() ? step : later.back(), StepsWhenDone(run / "summary.json"));
}

absl::Status LinkFrozenWeights(const fs::path& run, const fs::path& aside) {
  std::error_code error;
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

bool WouldSetAside(const std::string& run_directory, int64_t step) {
  return StepReached(run_directory, step) > step;
}

absl::Status GoBackTo(const std::string& run_directory, int64_t step) {
  const fs::path run = run_directory, summary = run / "summary.json";
  const CheckpointDirectory directory(run_directory);
  if (const int64_t reached = StepReached(run, step); reached > step) {
    ASSIGN_OR_RETURN(const std::string copy, CopyRecord(run_directory));
    const fs::path aside = copy;
    std::error_code absent;
    fs::remove(aside / "STATUS", absent);                 // It is that of the run which goes back.
    fs::create_directory(aside / "checkpoints", absent);  // What follows says why it has failed.
    RETURN_IF_ERROR(LinkFrozenWeights(run, aside));
    for (const int64_t each : CommittedAfter(run, step)) {
      RETURN_IF_ERROR(MoveCheckpointAside(directory.Path(each),
                                          CheckpointDirectory(aside.string()).Path(each)));
    }
    // Both describe what has just been set aside.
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
