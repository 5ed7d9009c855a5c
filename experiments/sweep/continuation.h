// Reads the definition of a sweep for the directory in which it runs. A sweep that is already there
// keeps the defaults, the recipes and the run ids with which it was begun.
#ifndef EXPERIMENTS_SWEEP_CONTINUATION_H_
#define EXPERIMENTS_SWEEP_CONTINUATION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/sweep/expansion/definition.h"
#include "experiments/sweep/sweep_directory.h"

namespace starling {

// A definition as the user gives it: the arguments of ParseSweep.
struct SweepSource {
  std::string text, file;
  std::vector<std::string> set;
};

struct PlacedSweep {
  SweepDefinition definition;
  SweepDirectory directory;
  std::vector<std::string> notes;  // on recipes that have changed since the sweep began
};

// Reads the sweep for `directory`. If that is empty, it takes the directory in `default_parent`
// that holds the same definition, or else names a new one there. It writes nothing. Errors are
// those of ParseSweep and SweepDirectory::ReadOrigin.
absl::StatusOr<PlacedSweep> PlaceSweep(const SweepSource& source, const std::string& directory,
                                       const std::string& default_parent);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_CONTINUATION_H_
