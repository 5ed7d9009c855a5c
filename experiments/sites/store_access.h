// Serves and dials an embedded store of site 0, at its port or through the sites' relay.
#ifndef EXPERIMENTS_SITES_STORE_ACCESS_H_
#define EXPERIMENTS_SITES_STORE_ACCESS_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/write_once_store.h"
#include "experiments/sites/site.h"

namespace starling {

// `offset` is that of the store's port from site 0's first. The rest is as in embedded_store.h.
absl::Status ServeStoreAt(const SiteFolder& site, int offset, const std::string& file,
                          const std::function<bool(int clients)>& goes_on);
std::unique_ptr<WriteOnceStore> DialStoreAt(const SiteFolder& site, int offset);

// Returns an error if the relay is out of reach.
absl::StatusOr<bool> IsStoreServedAt(const SiteFolder& site, int offset);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_STORE_ACCESS_H_
