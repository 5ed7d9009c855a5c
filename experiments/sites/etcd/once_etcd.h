// A WriteOnceStore in the sites' etcd. A write is a transaction on a key that was never created,
// and a watch brings the news, so no request is made while nothing changes.
#ifndef EXPERIMENTS_SITES_ETCD_ONCE_ETCD_H_
#define EXPERIMENTS_SITES_ETCD_ONCE_ETCD_H_

#include <memory>

#include "absl/status/statusor.h"
#include "comm/live/write_once_store.h"
#include "experiments/sites/site.h"

namespace starling {

// Its keys begin with "once/", apart from those of `starling train`. Does not wait for etcd, and
// has the errors of EtcdClient::Open.
absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenOnceEtcd(const SiteFolder& site);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_ONCE_ETCD_H_
