// Records the user's modules that a run has loaded beyond those that its fingerprints cover
// (python_sources.h), such as the rest of a package. Their copies lie with the others
// (kept_python.h).
#ifndef EXPERIMENTS_RECORD_MODULE_RECORD_H_
#define EXPERIMENTS_RECORD_MODULE_RECORD_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/python/loaded_modules.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// The file python_modules.json of a run. Names are those of the copies, such as "lab/rules.py".
struct ModuleRecord {
  // Returns nothing if the run has no readable record.
  static std::optional<ModuleRecord> Read(const std::string& directory);
  absl::Status Write(const std::string& directory) const;

  std::map<std::string, std::string> files;  // names, by the fields of the config
  // Paths by name. They are relative to the config's first Python file, so a project may move.
  std::map<std::string, std::string> modules;
};

// Returns the canonical paths of the Python files that `config` names, by their fields.
std::map<std::string, std::string> PythonFilesOf(Experiment config);

struct RecordedModule {
  enum class State { kSame, kEdited, kGone };
  LoadedModule kept;  // with today's path, and the text of the copy
  State state = State::kSame;
};

// Compares the modules that the run at `directory` has recorded with those that `config` gets now.
std::vector<RecordedModule> CompareModules(const std::string& directory, const Experiment& config);

// Returns the paths of those that were edited or are gone.
std::vector<std::string> ChangedModules(const std::string& directory, const Experiment& config);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_MODULE_RECORD_H_
