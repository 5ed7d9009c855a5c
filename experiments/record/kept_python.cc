#include "experiments/record/kept_python.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/paths.h"
#include "core/files/file_io.h"
#include "core/files/python_sources.h"
#include "core/status.h"
#include "experiments/plan/identity/file_fingerprint.h"

namespace starling {
namespace {

constexpr char kFolder[] = "python";

// Returns the texts of the files to keep, by their names in kFolder.
absl::StatusOr<std::map<std::string, std::string>> SourcesToKeep(const Experiment& config) {
  std::map<std::string, std::string> sources;
  Experiment copy = config;
  std::string twice;
  VisitPaths(&copy, [&](const std::string&, std::string* path) {
    for (auto& [name, text] : PythonSources(UserPath(*path))) {
      const auto [kept, is_new] = sources.emplace(name, text);
      if (!is_new && kept->second != text) twice = name;
    }
  });
  if (!twice.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the config names two different Python files ", twice,
                     ", and a run keeps only one file of a name; rename one of them"));
  }
  return sources;
}

// Returns the names of all that lies in kFolder, each folder after its contents.
std::vector<std::string> KeptNames(const RunDirectory& directory) {
  const std::filesystem::path folder = directory.File(kFolder);
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    names.push_back(entry->path().lexically_relative(folder).string());
  }
  std::reverse(names.begin(), names.end());
  return names;
}

}  // namespace

bool ChangesKeptPython(const Experiment& config, const RunDirectory& directory) {
  const auto sources = SourcesToKeep(config);
  if (!sources.ok()) return false;
  for (const std::string& name : KeptNames(directory)) {
    const auto kept = ReadFile(directory.File(absl::StrCat(kFolder, "/", name)));
    if (!kept.ok() || absl::StrContains(name, "__pycache__")) continue;
    const auto source = sources->find(name);
    if (source == sources->end() || source->second != *kept) return true;
  }
  return false;
}

absl::Status KeepPython(const Experiment& config, const RunDirectory& directory) {
  ASSIGN_OR_RETURN(const auto sources, SourcesToKeep(config));
  std::error_code error;  // Writing tells what is wrong with a folder.
  const std::filesystem::path folder = directory.File(kFolder);
  if (std::filesystem::is_symlink(folder, error)) std::filesystem::remove(folder, error);
  // A file that stays is replaced in one step, because the config may name the copies themselves.
  for (const std::string& name : KeptNames(directory)) {
    if (sources.count(name) == 0) std::filesystem::remove(folder / name, error);
  }
  if (sources.empty()) std::filesystem::remove(folder, error);
  for (const auto& [name, text] : sources) {
    const std::string place = absl::StrCat(kFolder, "/", name);
    std::filesystem::create_directories(std::filesystem::path(directory.File(place)).parent_path(),
                                        error);
    RETURN_IF_ERROR(directory.Write(place, text));
  }
  return absl::OkStatus();
}

bool UseKeptPython(const std::string& directory, const Fingerprints& fingerprints,
                   Experiment* config) {
  bool changed = false;
  VisitPaths(config, [&](const std::string& place, std::string* path) {
    const auto before = fingerprints.find(place);
    changed = changed || (absl::EndsWith(*path, ".py") && before != fingerprints.end() &&
                          FileFingerprint(UserPath(*path)) != before->second);
  });
  if (!changed) return false;
  // All or none: modules of the same name must not come from two folders.
  VisitPaths(config, [&](const std::string&, std::string* path) {
    const std::filesystem::path kept =
        std::filesystem::path(directory) / kFolder / std::filesystem::path(*path).filename();
    std::error_code error;
    if (absl::EndsWith(*path, ".py") && std::filesystem::exists(kept, error)) *path = kept.string();
  });
  return true;
}

}  // namespace starling
