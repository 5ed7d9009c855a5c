#include "experiments/record/record_files.h"

#include <filesystem>
#include <system_error>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

// Names in the directory of a run or sweep. A last `*` stands for any ending.
constexpr char kCopiedRecordNames[] =
    "STATUS command.txt comparison.txt config.textproto digests.jsonl eras.jsonl "
    "events.out.tfevents.* hang_report.txt laps.jsonl loss_over_simulated_time.csv "
    "loss_over_simulated_time.svg manifest.json metrics.csv metrics.jsonl "
    "prediction.json python python_modules.json source.patch summary.json trace.json "
    "differences.csv runs.csv summary.csv sweep.json sweep.textproto trials.csv tuning.csv";
constexpr char kOtherRecordNames[] = "configs earlier outcomes";
constexpr char kCheckpointFileNames[] =
    "average.safetensors average-* frozen.safetensors frozen-* last_checkpoint manifest.json "
    "record.safetensors worker_*";

bool IsAmongNames(absl::string_view names, const fs::path& path) {
  const std::string name = path.filename().string();
  const std::vector<absl::string_view> patterns = absl::StrSplit(names, ' ');
  return absl::c_any_of(patterns, [&](absl::string_view pattern) {
    return pattern.back() == '*' ? absl::StartsWith(name, pattern.substr(0, pattern.size() - 1))
                                 : name == pattern;
  });
}

// Unlike std::filesystem::copy, this waits for the disk: the originals are replaced next.
absl::Status CopyToDisk(const fs::path& from, const fs::path& to) {
  std::error_code error;
  if (fs::is_regular_file(from, error)) {
    ASSIGN_OR_RETURN(const std::string contents, ReadFile(from.string()));
    return WriteFileAtomically(to.string(), contents);
  }
  if (!fs::is_directory(fs::symlink_status(from, error))) return absl::OkStatus();
  fs::create_directory(to, error);
  if (error) return FileError(error.value(), "make", to.string());
  for (fs::directory_iterator entry(from, error), end; !error && entry != end;
       entry.increment(error)) {
    RETURN_IF_ERROR(CopyToDisk(entry->path(), to / entry->path().filename()));
  }
  return error ? FileError(error.value(), "read", from.string()) : absl::OkStatus();
}

// Returns the run or sweep that has recorded `file`, a canonical path, or "".
std::string RecorderOfFile(const fs::path& file) {
  for (fs::path entry = file; entry.has_relative_path(); entry = entry.parent_path()) {
    const fs::path folder = entry.parent_path();
    std::error_code error;
    if (!fs::exists(folder / "STATUS", error) && !fs::exists(folder / "sweep.json", error))
      continue;
    if (IsAmongNames(kCopiedRecordNames, entry) || IsAmongNames(kOtherRecordNames, entry) ||
        (entry.filename() == "checkpoints" && IsAmongNames(kCheckpointFileNames, file))) {
      return folder.string();
    }
  }
  return "";
}

}  // namespace

absl::StatusOr<std::string> CopyRecord(const std::string& directory) {
  std::error_code error;
  const fs::path parent = fs::path(directory) / "earlier";
  fs::create_directory(parent, error);
  fs::path copy;
  for (int number = 1; !error; ++number) {
    copy = parent / absl::StrCat(number);
    if (fs::create_directory(copy, error)) break;
  }
  if (error) return FileError(error.value(), "make a folder in", parent.string());
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    if (!IsAmongNames(kCopiedRecordNames, entry->path())) continue;
    RETURN_IF_ERROR(CopyToDisk(entry->path(), copy / entry->path().filename()));
  }
  if (error) return FileError(error.value(), "read", directory);
  return copy.string();
}

absl::Status CheckMayReplace(absl::string_view flag, const std::string& output,
                             const std::vector<std::string>& inputs) {
  if (output.empty()) return absl::OkStatus();
  std::error_code error;
  const fs::path file = fs::canonical(UserPath(output), error);
  const auto refuse = [&](const auto&... reason) {
    return absl::InvalidArgumentError(
        absl::StrCat(flag, ": ", output, " is ", reason..., "; choose another name"));
  };
  if (fs::is_other(fs::status(UserPath(output), error))) return refuse("no regular file");
  if (file.empty()) return absl::OkStatus();
  for (const std::string& input : inputs) {
    if (!input.empty() && fs::equivalent(UserPath(input), file, error)) {
      return refuse("an input of this command, and would be overwritten");
    }
  }
  const std::string recorder = RecorderOfFile(file);
  return recorder.empty()
             ? absl::OkStatus()
             : refuse("part of the record in ", recorder, ", and would be overwritten");
}

}  // namespace starling
