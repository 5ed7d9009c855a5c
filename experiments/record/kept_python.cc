#include "experiments/record/kept_python.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/paths.h"
#include "core/files/file_io.h"
#include "core/files/python_sources.h"
#include "core/python/loaded_modules.h"
#include "core/status.h"
#include "experiments/plan/identity/file_fingerprint.h"
#include "experiments/record/module_record.h"

namespace starling {
namespace {

constexpr char kFolder[] = "python";

// What a run keeps of the user's code.
struct KeptCode {
  // Returns whether the module is new.
  bool Add(const LoadedModule& module) {
    if (files.empty() || !sources.emplace(module.name, module.text).second) return false;
    const auto origin = std::filesystem::path(files.begin()->second).parent_path();
    record.modules[module.name] =
        std::filesystem::path(module.path).lexically_relative(origin).string();
    NameFile(module);
    return true;
  }

  // Notes the module's name if the config names its file. A name with a package goes first.
  void NameFile(const LoadedModule& module) {
    for (const auto& [field, path] : files) {
      if (path != module.path) continue;
      std::string& name = record.files[field];
      if (module.name.size() > name.size()) name = module.name;
    }
  }

  std::map<std::string, std::string> files;    // from PythonFilesOf
  std::map<std::string, std::string> sources;  // texts, by their names in kFolder
  ModuleRecord record;
};

// Returns the name in kFolder of the file at `path`, which `field` names.
std::filesystem::path KeptName(const ModuleRecord& record, const std::string& field,
                               const std::string& path) {
  const auto found = record.files.find(field);
  const std::filesystem::path module = found == record.files.end() ? "" : found->second;
  return module.parent_path() / std::filesystem::path(path).filename();
}

absl::StatusOr<KeptCode> CodeToKeep(const Experiment& config, const RunDirectory& directory) {
  KeptCode code;
  code.files = PythonFilesOf(config);
  const auto loaded = LoadedModules();
  for (const auto& [name, module] : loaded) code.NameFile(module);
  Experiment copy = config;
  std::string twice;
  VisitPaths(&copy, [&](const std::string& field, std::string* path) {
    const std::filesystem::path package = KeptName(code.record, field, *path).parent_path();
    for (const auto& [relative, text] : PythonSources(UserPath(*path))) {
      const std::string name = (package / relative).string();
      const auto [kept, is_new] = code.sources.emplace(name, text);
      if (!is_new && kept->second != text) twice = name;
    }
  });
  if (!twice.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the config names two different Python files ", twice,
                     ", and a run keeps only one file of a name; rename one of them"));
  }
  for (const auto& [name, module] : loaded) code.Add(module);
  // The steps before a resume may have loaded more.
  for (const RecordedModule& module : CompareModules(directory.path(), config)) {
    if (module.state == RecordedModule::State::kSame) code.Add(module.kept);
  }
  return code;
}

absl::Status WriteCopy(const std::filesystem::path& file, const std::string& text) {
  std::error_code error;  // Writing tells what is wrong with a folder.
  std::filesystem::create_directories(file.parent_path(), error);
  return WriteFileAtomically(file.string(), text);
}

// Also keeps the modules that are first imported during training.
void KeepLaterModules(KeptCode code, const std::filesystem::path& directory) {
  ObserveLoadedModules(
      [code = std::move(code), directory](const LoadedModule& module) mutable -> absl::Status {
        // A forked worker of a data loader may have added to the record.
        auto record = ModuleRecord::Read(directory.string());
        if (!record) return absl::OkStatus();
        code.record = *std::move(record);
        if (!code.Add(module)) return absl::OkStatus();
        RETURN_IF_ERROR(WriteCopy(directory / kFolder / module.name, module.text));
        return code.record.Write(directory.string());
      });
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
  const auto code = CodeToKeep(config, directory);
  if (!code.ok()) return false;
  for (const std::string& name : KeptNames(directory)) {
    const auto kept = ReadFile(directory.File(absl::StrCat(kFolder, "/", name)));
    if (!kept.ok() || absl::StrContains(name, "__pycache__")) continue;
    const auto source = code->sources.find(name);
    if (source == code->sources.end() || source->second != *kept) return true;
  }
  return false;
}

absl::Status KeepPython(const Experiment& config, const RunDirectory& directory) {
  ObserveLoadedModules(nullptr);
  ASSIGN_OR_RETURN(KeptCode code, CodeToKeep(config, directory));
  const auto& sources = code.sources;
  std::error_code error;  // Writing tells what is wrong with a folder.
  const std::filesystem::path folder = directory.File(kFolder);
  if (std::filesystem::is_symlink(folder, error)) std::filesystem::remove(folder, error);
  // A file that stays is replaced in one step, because the config may name the copies themselves.
  for (const std::string& name : KeptNames(directory)) {
    if (sources.count(name) == 0) std::filesystem::remove(folder / name, error);
  }
  if (sources.empty()) std::filesystem::remove(folder, error);
  for (const auto& [name, text] : sources) {
    RETURN_IF_ERROR(WriteCopy(folder / name, text));
  }
  if (sources.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(code.record.Write(directory.path()));
  KeepLaterModules(std::move(code), std::filesystem::absolute(directory.path(), error));
  return absl::OkStatus();
}

bool UseKeptPython(const std::string& directory, const Fingerprints& fingerprints,
                   Experiment* config) {
  bool changed = !ChangedModules(directory, *config).empty();
  VisitPaths(config, [&](const std::string& place, std::string* path) {
    const auto before = fingerprints.find(place);
    changed = changed || (absl::EndsWith(*path, ".py") && before != fingerprints.end() &&
                          FileFingerprint(UserPath(*path)) != before->second);
  });
  if (!changed) return false;
  const ModuleRecord record = ModuleRecord::Read(directory).value_or(ModuleRecord());
  // All or none: modules of the same name must not come from two folders.
  VisitPaths(config, [&](const std::string& field, std::string* path) {
    const std::filesystem::path kept =
        std::filesystem::path(directory) / kFolder / KeptName(record, field, *path);
    std::error_code error;
    if (absl::EndsWith(*path, ".py") && std::filesystem::exists(kept, error)) *path = kept.string();
  });
  return true;
}

}  // namespace starling
