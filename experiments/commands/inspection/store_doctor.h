// The part of `starling doctor --site` that starts a site's store as a run would, and writes to it.
#ifndef EXPERIMENTS_COMMANDS_INSPECTION_STORE_DOCTOR_H_
#define EXPERIMENTS_COMMANDS_INSPECTION_STORE_DOCTOR_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "experiments/sites/site.h"

namespace starling {

// Returns what keeps this site from its store, as far as that shows without the other sites.
absl::Status CheckStoreLocally(const SiteFolder& site);

// Writes a key, and waits for those of all `writers`, who call this with the same new `word`. The
// keys stay, and mean nothing to a run.
absl::Status TryStore(const SiteFolder& site, const std::string& word,
                      const std::vector<int>& writers, absl::Duration patience);

// Returns the sites that have ever tried the store on the relay.
absl::StatusOr<std::set<int>> SitesThatTriedRelayStore(const SiteFolder& site);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_INSPECTION_STORE_DOCTOR_H_
