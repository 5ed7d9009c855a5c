// Tells in which format a run, a checkpoint, a sweep or a config was stored.
#ifndef EXPERIMENTS_PLAN_MIGRATION_FORMAT_H_
#define EXPERIMENTS_PLAN_MIGRATION_FORMAT_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/files/json.h"
#include "experiments/plan/migration/format_version.h"

namespace starling {

// The keys in manifest.json and sweep.json: the format of the file, and the format in which the run
// or sweep was begun, whose defaults it keeps.
inline constexpr char kFormatKey[] = "format_version";
inline constexpr char kFirstFormatKey[] = "first_format_version";

// Returns the object in a JSON file, or null if the file is missing or damaged.
Json ReadJsonObject(const std::string& file);

// All functions below return FAILED_PRECONDITION, in one sentence that names the file, for a format
// newer than kFormatVersion, and DATA_LOSS for a version that is no positive integer.

// Returns the format of the manifest of a run or checkpoint.
absl::StatusOr<int> FormatOfManifest(const Json& manifest, absl::string_view file);

// Gives the manifest of a checkpoint the keys that earlier formats lack.
void CompleteCheckpointManifest(Json* manifest);

// Returns whether a worker's file of `format` has the frozen weights of other pipeline stages, too.
bool HasWeightsOfOtherStages(int format);

// Returns the state that a worker's file of `format` may lack. It then keeps its initial values.
std::vector<std::string> StateAddedAfter(int format);

// Returns the format in which the run in `directory` was begun; with arms, the oldest of theirs. It
// is absent if no readable manifest tells.
absl::StatusOr<std::optional<int>> FirstFormatOfRun(const std::string& directory);

// The same for a sweep.
absl::StatusOr<std::optional<int>> FirstFormatOfSweep(const std::string& directory);

// Returns `text`, a config or sweep definition, under a comment that says in which format to read
// it. The version stands in the text so that a copy of the file keeps its meaning.
std::string WithFormat(absl::string_view text, int format = kFormatVersion);

// Returns the format of a config or sweep definition that was read from `file`. A text that
// Starling did not write has kFormatVersion.
absl::StatusOr<int> FormatOfText(absl::string_view text, const std::string& file);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_FORMAT_H_
