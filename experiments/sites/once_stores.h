// Opens the WriteOnceStore that a site's folder names: etcd, the embedded store, the relay's or a
// shared directory.
#ifndef EXPERIMENTS_SITES_ONCE_STORES_H_
#define EXPERIMENTS_SITES_ONCE_STORES_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "comm/live/write_once_store.h"
#include "experiments/sites/site.h"

namespace starling {

// Does not wait for the network. With `may_start`, which only one process of a site passes, it
// starts the site's etcd member, or at site 0 the embedded store, whenever that does not run. These
// are detached, so that they outlive a killed site. `program` is the command that runs Starling,
// such as {"/usr/bin/python3", "-m", "starling"}.
//
// Returns FAILED_PRECONDITION if etcd is needed and is missing or too old, INVALID_ARGUMENT if a
// certificate is damaged, and the error of a directory that cannot be written.
absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenSiteStore(
    const SiteFolder& site, const std::vector<std::string>& program, bool may_start);

// Opens a store for a run that needs all sites, and so no store that outlives one: an embedded one
// at site 0's second port, which that site serves as long as the result lives. Sites whose
// store is on the relay use that one.
absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenStoreOfAllSites(const SiteFolder& site);

// Opens that store if site 0 serves it now, and otherwise the folder's. It starts nothing.
absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenStoreInUse(const SiteFolder& site);

// Returns the subfolder of a shared directory that belongs to these sites.
std::string SharedStoreFolder(const SiteFolder& site);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ONCE_STORES_H_
