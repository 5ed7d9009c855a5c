// `starling doctor --site`: checks the ports and keys of the other sites, and measures the links.
// All sites run it at the same time. They measure one after the other, so that no two measurements
// share a link, and then tell each other the results. At last each writes to the store.
#ifndef EXPERIMENTS_COMMANDS_INSPECTION_SITE_DOCTOR_H_
#define EXPERIMENTS_COMMANDS_INSPECTION_SITE_DOCTOR_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace starling {

// Waits up to `patience` for the other sites of `folder`, and prints what it finds. If every link
// was measured, writes a cluster file to `out`, by default into the folder. Returns the exit code,
// which is 1 if anything is wrong. It also checks the ports of a loop with `processes` per site.
absl::StatusOr<int> DoctorSites(const std::string& folder, const std::string& out,
                                absl::Duration patience, int processes = 0);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_INSPECTION_SITE_DOCTOR_H_
