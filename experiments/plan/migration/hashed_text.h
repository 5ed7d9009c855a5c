// The ids of runs and the directories of sweeps are hashes of printed configs. These functions put
// removed fields back into that text, so that stored sweeps are found under their names.
#ifndef EXPERIMENTS_PLAN_MIGRATION_HASHED_TEXT_H_
#define EXPERIMENTS_PLAN_MIGRATION_HASHED_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"

namespace starling {

// `printed` is a resolved config. If that was read by ParseWithoutRemovedFields, `stored` is the
// text that it came from, and otherwise empty.
std::string HashedTextOfRun(std::string printed, absl::string_view stored);

std::string HashedTextOfSweep(absl::string_view printed);

// Returns the text by which two printed sweeps are the same. The assignments that a stored one has
// taken from a recipe may have a removed field.
std::string ComparedTextOfSweep(absl::string_view printed);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_HASHED_TEXT_H_
