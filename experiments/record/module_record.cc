#include "experiments/record/module_record.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/paths.h"
#include "core/files/file_io.h"
#include "core/files/json.h"

namespace starling {
namespace {

constexpr char kModuleRecordFile[] = "/python_modules.json";

bool StaysInFolder(const std::string& name) {
  return !absl::StartsWith(name, "/") && !absl::StrContains(name, "../");
}

}  // namespace

std::optional<ModuleRecord> ModuleRecord::Read(const std::string& directory) {
  const auto text = ReadFile(directory + kModuleRecordFile);
  if (!text.ok()) return std::nullopt;
  ModuleRecord record;
  try {
    const Json json = ParseJson(*text);
    json.at("files").get_to(record.files);
    json.at("modules").get_to(record.modules);
  } catch (const Json::exception&) {
    return std::nullopt;
  }
  for (const auto& [field, name] : record.files) {
    if (!StaysInFolder(name)) return std::nullopt;
  }
  for (const auto& [name, path] : record.modules) {
    if (!StaysInFolder(name)) return std::nullopt;
  }
  return record;
}

absl::Status ModuleRecord::Write(const std::string& directory) const {
  Json json;
  json["files"] = files;
  json["modules"] = modules;
  return WriteFileAtomically(directory + kModuleRecordFile, JsonText(json, 2) + "\n");
}

std::map<std::string, std::string> PythonFilesOf(Experiment config) {
  std::map<std::string, std::string> files;
  VisitPaths(&config, [&](const std::string& field, std::string* path) {
    if (!absl::EndsWith(*path, ".py")) return;
    std::error_code error;
    files[field] = std::filesystem::weakly_canonical(UserPath(*path), error).string();
  });
  return files;
}

std::vector<RecordedModule> CompareModules(const std::string& directory, const Experiment& config) {
  const auto files = PythonFilesOf(config);
  if (files.empty()) return {};
  const std::filesystem::path origin = std::filesystem::path(files.begin()->second).parent_path();
  const ModuleRecord record = ModuleRecord::Read(directory).value_or(ModuleRecord());
  const auto loaded = LoadedModules();
  std::vector<RecordedModule> modules;
  for (const auto& [name, relative] : record.modules) {
    // An import may lead elsewhere today, so what this process has loaded counts first.
    const auto found = loaded.find(name);
    const bool is_loaded = found != loaded.end();
    const std::string path =
        is_loaded ? found->second.path : (origin / relative).lexically_normal().string();
    const auto now = is_loaded ? absl::StatusOr<std::string>(found->second.text) : ReadFile(path);
    RecordedModule& module = modules.emplace_back();
    module.kept = {name, path, ReadFile(absl::StrCat(directory, "/python/", name)).value_or("")};
    if (!now.ok()) {
      module.state = RecordedModule::State::kGone;
    } else if (*now != module.kept.text) {
      module.state = RecordedModule::State::kEdited;
    }
  }
  return modules;
}

std::vector<std::string> ChangedModules(const std::string& directory, const Experiment& config) {
  std::vector<std::string> paths;
  for (const RecordedModule& module : CompareModules(directory, config)) {
    if (module.state != RecordedModule::State::kSame) paths.push_back(module.kept.path);
  }
  return paths;
}

}  // namespace starling
