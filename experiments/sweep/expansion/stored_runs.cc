#include "experiments/sweep/expansion/stored_runs.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/python/loaded_modules.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/record/module_record.h"
#include "experiments/sweep/expansion/run_id.h"

namespace starling {
namespace {

constexpr IdScheme kSchemes[] = {IdScheme::kContents, IdScheme::kPaths};

// Names the loaded modules of which a run without a ModuleRecord has no copy.
void NoteUnrecordedModules(const std::string& run, std::vector<std::string>* notes) {
  const std::filesystem::path copies = run + "/python";
  std::error_code error;
  if (!std::filesystem::exists(copies, error) || ModuleRecord::Read(run)) return;
  std::vector<std::string> names;
  for (const auto& [name, module] : LoadedModules()) {
    const auto has_copy = [&text = module.text](const std::filesystem::path& file) {
      return ReadFile(file.string()).value_or("") == text;
    };
    if (!has_copy(copies / name) && !has_copy(copies / std::filesystem::path(name).filename())) {
      names.push_back(name);
    }
  }
  if (names.empty()) return;
  notes->push_back(absl::StrCat(
      "stored runs have no record of ", absl::StrJoin(names, ", "),
      ", and keep their results; if you have edited code that they use, take a new --sweep_dir"));
}

}  // namespace

StoredRuns StoredRuns::Read(const std::string& folder) {
  StoredRuns runs;
  runs.runs_folder_ = (std::filesystem::path(folder).parent_path() / "runs/").string();
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string file = entry->path().string();
    Run run{entry->path().stem().string(), {}, {}};
    if (run.id.find('.') != std::string::npos) continue;
    runs.ids_.insert(run.id);
    run.text = ReadFile(file).value_or("");
    auto upgraded = ParseStoredConfig(run.text, file);
    std::vector<std::string> notes;
    if (!upgraded.ok() || !ResolveExperiment({}, &*upgraded, &notes).ok() ||
        !ParseWithoutRemovedFields(run.text, file, &run.config).ok()) {
      continue;
    }
    std::set<std::string> texts;
    for (const IdScheme scheme : kSchemes) texts.insert(IdentityText(*upgraded, scheme));
    for (const std::string& identity : texts) runs.by_text_.emplace(identity, run);
  }
  return runs;
}

std::string StoredRuns::IdOf(const Experiment& config, const Fingerprints& fingerprints,
                             const std::vector<std::string>& assignments) const {
  std::string id = RunId(config, fingerprints, assignments);
  if (by_text_.empty() || ids_.count(id) > 0) return id;
  for (const IdScheme scheme : kSchemes) {
    const auto [begin, end] = by_text_.equal_range(IdentityText(config, scheme));
    for (auto found = begin; found != end; ++found) {
      // The config is the same. If the id is too, so are the data and the files.
      const Run& run = found->second;
      if (RunId(run.config, fingerprints, assignments, scheme, run.text) == run.id) return run.id;
    }
  }
  return id;
}

std::string StoredRuns::IdForModules(std::string id, const Experiment& config,
                                     std::vector<std::string>* notes) const {
  std::vector<std::string> changed;
  while (ids_.count(id) > 0) {
    changed = ChangedModules(runs_folder_ + id, config);
    if (changed.empty()) {
      NoteUnrecordedModules(runs_folder_ + id, notes);
      break;
    }
    Crc64 hash;
    hash.Add(absl::StrCat(id, " with other modules"));
    id = absl::StrFormat("%016x", hash.value());
  }
  for (const std::string& path : changed) {
    notes->push_back(absl::StrCat(path, " has changed, so the runs that loaded it train again"));
  }
  return id;
}

}  // namespace starling
