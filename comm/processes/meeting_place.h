// The secret that the workers of a run leave for each other in a directory that they share.
#ifndef COMM_PROCESSES_MEETING_PLACE_H_
#define COMM_PROCESSES_MEETING_PLACE_H_

#include <string>

#include "absl/status/statusor.h"

namespace starling {

// Returns the secret of the run that owns `directory`, the same in all its workers. Whoever comes
// first makes it, in a file that only the user can read. It is the secret key of a pair for
// ZeroMQ's CURVE mechanism, as 40 characters.
absl::StatusOr<std::string> ReadOrMakeSecret(const std::string& directory, int worker);

}  // namespace starling

#endif  // COMM_PROCESSES_MEETING_PLACE_H_
