// Protects the files that runs and sweeps have recorded, of which there may be no other copy.
#ifndef EXPERIMENTS_RECORD_RECORD_FILES_H_
#define EXPERIMENTS_RECORD_RECORD_FILES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

// Copies the record of the run or sweep in `directory` into the new folder `earlier/N` there, and
// returns the path of that. Checkpoints and the runs of a sweep are not copied.
absl::StatusOr<std::string> CopyRecord(const std::string& directory);

// Checks the `output` that the user has named with `flag`. A command may replace such a file, but
// the result is INVALID_ARGUMENT if it is one of the command's `inputs`, a device or pipe, or
// something that a run or sweep has recorded. All paths are as the user gave them, and may be
// empty.
absl::Status CheckMayReplace(absl::string_view flag, const std::string& output,
                             const std::vector<std::string>& inputs = {});

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_RECORD_FILES_H_
