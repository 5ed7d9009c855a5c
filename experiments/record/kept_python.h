// A run keeps the user's Python files in the folder `python` of its directory, so that it can be
// repeated after they have changed. The files of a module lie there as Python looks for them:
// `import layers.attention` finds python/layers/attention.py.
#ifndef EXPERIMENTS_RECORD_KEPT_PYTHON_H_
#define EXPERIMENTS_RECORD_KEPT_PYTHON_H_

#include <string>

#include "absl/status/status.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/record/run_directory.h"

namespace starling {

// Copies the Python files that `config` names, and those that they import, into the directory of a
// run. Copies of an earlier part of the run are removed.
absl::Status KeepPython(const Experiment& config, const RunDirectory& directory);

// Returns whether KeepPython would change or remove a file that the directory holds.
bool ChangesKeptPython(const Experiment& config, const RunDirectory& directory);

// Compares the Python files that `config` names with the `fingerprints` that they had in the run at
// `directory`. If one has changed or is gone, `config` gets the paths of the run's copies. Returns
// whether it does.
bool UseKeptPython(const std::string& directory, const Fingerprints& fingerprints,
                   Experiment* config);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_KEPT_PYTHON_H_
