// Writes the folders of all sites (site.h), with fresh keys.
#ifndef EXPERIMENTS_SITES_SITE_FOLDERS_H_
#define EXPERIMENTS_SITES_SITE_FOLDERS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/sites/site.h"

namespace starling {

inline constexpr int kDefaultSitePort = 7470;

// `addresses` are "HOST" or "HOST:PORT", by rank. Their folders are `parent`/HOST and
// `parent`/HOST_PORT, and only the user can read them. Nothing is written if an address is wrong
// (INVALID_ARGUMENT) or a folder exists (FAILED_PRECONDITION). The rest is as in SiteFolder.
absl::StatusOr<std::vector<SiteFolder>> WriteSiteFolders(const std::string& parent,
                                                         const std::vector<std::string>& addresses,
                                                         const std::string& store = kEtcdStore,
                                                         const std::string& relay = "");

// Writes folders for further sites beside those in `parent`, which stay as they are. The ranks
// continue the longest list of sites there. No certificate can be signed any more, so the new sites
// run no member of etcd, and are its clients with the certificate of the lowest rank in `parent`.
// Has the same errors, and FAILED_PRECONDITION unless `parent` has the folders of exactly one run.
absl::StatusOr<std::vector<SiteFolder>> AddSiteFolders(const std::string& parent,
                                                       const std::vector<std::string>& addresses);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_SITE_FOLDERS_H_
