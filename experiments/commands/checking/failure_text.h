// Words the failure of a conformance test for the author of a plug-in.
#ifndef EXPERIMENTS_COMMANDS_CHECKING_FAILURE_TEXT_H_
#define EXPERIMENTS_COMMANDS_CHECKING_FAILURE_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"

namespace starling {

// Returns a sentence on the cause, and the details in GoogleTest's `message` without its assertion.
std::string ExplainFailure(absl::string_view test, absl::string_view message);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_CHECKING_FAILURE_TEXT_H_
