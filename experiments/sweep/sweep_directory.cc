#include "experiments/sweep/sweep_directory.h"

#include <filesystem>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/names.h"
#include "core/status.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/record/record_files.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

namespace fs = std::filesystem;
absl::Status MakeDirectory(const std::string& path) {
  std::error_code error;
  fs::create_directories(path, error);
  return error ? FileError(error.value(), "make", path) : absl::OkStatus();
}

std::string DescriptionJson(const Sweep& sweep, const std::string& path, const std::string& build,
                            const SweepOrigin& origin) {
  Json json;
  json[kFormatKey] = kFormatVersion;
  json[kFirstFormatKey] = origin.format;
  json["title"] = sweep.name();
  json["metric"] = sweep.metric();
  json["larger_is_better"] = sweep.larger_is_better();
  json["build"] = build;
  json["commands"] = {
      ShellLine({"starling", "sweep", absl::StrCat("--config=", path, "/sweep.textproto"),
                 "--sweep_dir=NEW_DIRECTORY"})};
  if (!origin.recipes.empty()) json["recipes"] = origin.recipes;
  return JsonText(json, 2) + "\n";
}

// Returns the build that began the sweep, or "" if that is unknown.
std::string BuildOf(const std::string& description) {
  const Json json = Json::parse(description, nullptr, /*allow_exceptions=*/false);
  const bool has = json.is_object() && json.contains("build") && json["build"].is_string();
  return has ? json["build"].get<std::string>() : "";
}

bool HasLostFinishedRuns(const SweepDirectory& sweep) {
  std::error_code error, absent;
  for (fs::directory_iterator outcome(sweep.File("outcomes"), error), end; !error && outcome != end;
       outcome.increment(error)) {
    const std::string id = outcome->path().stem().string();
    if (!fs::exists(sweep.RunPath(id), absent) && IsFinished(sweep.StateOf(id))) return true;
  }
  return false;
}

}  // namespace

absl::string_view RunStateName(RunState state) {
  switch (state) {
    case RunState::kPending:
      return "pending";
    case RunState::kRunning:
      return "running";
    case RunState::kInterrupted:
      return "interrupted";
    case RunState::kFailed:
      return "failed";
    case RunState::kStopped:
      return "stopped";
    case RunState::kDiverged:
      return "diverged";
    case RunState::kDone:
      break;
  }
  return "done";
}

std::string SweepDirectory::File(absl::string_view name) const {
  return absl::StrCat(path_, "/", name);
}
std::string SweepDirectory::RunPath(absl::string_view id) const {
  return absl::StrCat(path_, "/runs/", id);
}
std::string SweepDirectory::LogPath(absl::string_view id) const {
  return absl::StrCat(path_, "/logs/", id, ".log");
}
std::string SweepDirectory::ConfigPath(absl::string_view id) const {
  return absl::StrCat(path_, "/configs/", id, ".textproto");
}

absl::StatusOr<std::optional<SweepOrigin>> SweepDirectory::ReadOrigin() const {
  ASSIGN_OR_RETURN(const std::optional<int> format, FirstFormatOfSweep(path_));
  if (!format) return std::nullopt;
  SweepOrigin origin{*format, {}};
  const Json description = ReadJsonObject(File("sweep.json"));
  try {
    if (description.contains("recipes")) description.at("recipes").get_to(origin.recipes);
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat(File("sweep.json"), " is damaged: ", error.what()));
  }
  return origin;
}

absl::Status SweepDirectory::CheckMayBegin(const Sweep& sweep, const std::string& build,
                                           bool accept_build) const {
  RETURN_IF_ERROR(ReadOrigin().status());
  const std::string definition = File("sweep.textproto");
  std::error_code error;
  if (fs::exists(path_, error) && !fs::exists(definition, error) &&
      !(fs::is_directory(path_, error) && fs::is_empty(path_, error))) {
    // Another launcher may be about to write this file.
    if (!fs::exists(File("claims"), error)) {
      return absl::FailedPreconditionError(absl::StrCat(
          "--sweep_dir=", path_, " holds something that is no sweep; name another directory"));
    }
  }
  if (fs::exists(definition, error)) {
    Sweep before;
    ASSIGN_OR_RETURN(const std::string text, ReadFile(definition));
    ASSIGN_OR_RETURN(const int format, FormatOfText(text, definition));
    RETURN_IF_ERROR(ParseInFormat(format, text, definition, &before));
    std::vector<std::string> differences;
    Experiment base = sweep.base();
    ClearPaths(&base);
    ClearPaths(before.mutable_base());
    for (const ConfigDifference& difference : Differences(before.base(), base)) {
      differences.push_back(difference.text());
    }
    if (!differences.empty()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "--sweep_dir=", path_, " holds a sweep with another base; name another directory:\n  ",
          absl::StrJoin(differences, "\n  ")));
    }
    ASSIGN_OR_RETURN(const std::string description, ReadFile(File("sweep.json")));
    const std::string begun = BuildOf(description);
    if (begun != build && !accept_build) {
      return absl::FailedPreconditionError(absl::StrCat(
          "--sweep_dir=", path_, " was begun by build ", begun, ", and this is ", build,
          "; their results may differ. --accept_build continues the sweep anyway"));
    }
  }
  return absl::OkStatus();
}

absl::Status SweepDirectory::Begin(const Sweep& sweep, const std::string& build, bool accept_build,
                                   const SweepOrigin& origin) const {
  RETURN_IF_ERROR(CheckMayBegin(sweep, build, accept_build));
  const std::string definition = File("sweep.textproto");
  const std::string text = WithFormat(PrintText(sweep), origin.format);
  if (std::error_code error; fs::exists(definition, error)) {
    // The tables are made again, from this definition and the runs that are there now.
    if (ReadFile(definition).value_or("") != text || HasLostFinishedRuns(*this)) {
      RETURN_IF_ERROR(CopyRecord(path_).status());
    }
  }
  for (const char* folder : {"claims", "configs", "logs", "outcomes", "runs"}) {
    RETURN_IF_ERROR(MakeDirectory(File(folder)));
  }
  // The description is written first, so whoever finds a definition finds a description too.
  RETURN_IF_ERROR(
      WriteFileAtomically(File("sweep.json"), DescriptionJson(sweep, path_, build, origin)));
  return WriteFileAtomically(definition, text);
}

RunState SweepDirectory::StateOf(absl::string_view id) const {
  const auto outcome = ReadOutcome(id);
  if (outcome.ok() && outcome->has_value()) return (*outcome)->state;
  if (FileLock::IsHeld(File(absl::StrCat("claims/", id)))) return RunState::kRunning;
  std::error_code error;
  return fs::exists(ConfigPath(id), error) ? RunState::kInterrupted : RunState::kPending;
}

absl::StatusOr<std::optional<SweepOutcome>> SweepDirectory::ReadOutcome(
    absl::string_view id) const {
  const std::string path = File(absl::StrCat("outcomes/", id, ".json"));
  const auto text = ReadFile(path);
  if (absl::IsNotFound(text.status())) return std::nullopt;
  RETURN_IF_ERROR(text.status());
  try {
    const Json json = ParseJson(*text);
    SweepOutcome outcome;
    const std::string word = json.at("status").get<std::string>();
    for (RunState state :
         {RunState::kFailed, RunState::kStopped, RunState::kDiverged, RunState::kDone}) {
      if (RunStateName(state) == word) outcome.state = state;
    }
    outcome.reason = json.at("reason").get<std::string>();
    outcome.attempts = json.at("attempts").get<int>();
    return outcome;
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat(path, " is damaged: ", error.what()));
  }
}

absl::Status SweepDirectory::WriteOutcome(absl::string_view id, const SweepOutcome& outcome) const {
  const Json json = {{"status", std::string(RunStateName(outcome.state))},
                     {"reason", outcome.reason},
                     {"attempts", outcome.attempts}};
  return WriteFileAtomically(File(absl::StrCat("outcomes/", id, ".json")),
                             JsonText(json, 2) + "\n");
}

absl::StatusOr<std::unique_ptr<FileLock>> SweepDirectory::Claim(absl::string_view id) const {
  ASSIGN_OR_RETURN(auto claim, FileLock::Try(File(absl::StrCat("claims/", id))));
  if (claim == nullptr || FileLock::IsHeld(absl::StrCat(RunPath(id), "/.lock"))) return nullptr;
  return claim;
}

}  // namespace starling
