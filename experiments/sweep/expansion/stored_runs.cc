#include "experiments/sweep/expansion/stored_runs.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "core/config/text.h"
#include "core/files/file_io.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/sweep/expansion/run_id.h"

namespace starling {
namespace {

constexpr IdScheme kSchemes[] = {IdScheme::kContents, IdScheme::kPaths};

}  // namespace

StoredRuns StoredRuns::Read(const std::string& folder) {
  StoredRuns runs;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string file = entry->path().string();
    Run run{entry->path().stem().string(), {}};
    if (run.id.find('.') != std::string::npos) continue;
    runs.ids_.insert(run.id);
    const std::string text = ReadFile(file).value_or("");
    auto upgraded = ParseStoredConfig(text, file);
    std::vector<std::string> notes;
    if (!upgraded.ok() || !ResolveExperiment({}, &*upgraded, &notes).ok() ||
        !ParseText(text, file, &run.config).ok()) {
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
      if (RunId(run.config, fingerprints, assignments, scheme) == run.id) return run.id;
    }
  }
  return id;
}

}  // namespace starling
