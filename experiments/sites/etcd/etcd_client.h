// Calls the JSON gateway of the sites' etcd cluster, at whichever member answers.
#ifndef EXPERIMENTS_SITES_ETCD_ETCD_CLIENT_H_
#define EXPERIMENTS_SITES_ETCD_ETCD_CLIENT_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "core/files/json.h"
#include "experiments/sites/etcd/https.h"
#include "experiments/sites/site.h"

namespace starling {

class EtcdClient {
 public:
  enum class Members { kAll, kOthers, kOwn };

  // Asks only `members`, and the site's own first. Has the errors of HttpsClient.
  static absl::StatusOr<std::unique_ptr<EtcdClient>> Open(const SiteFolder& site,
                                                          Members members = Members::kAll);

  // Posts `request` to a path such as "/v3/kv/range". It is repeated until a member answers, so it
  // may take effect more than once. Errors:
  //   UNAVAILABLE           no member with a quorum has answered within `patience`; each was asked
  //   FAILED_PRECONDITION   etcd refuses the request, or most members have the keys of other sites
  absl::StatusOr<Json> Call(const std::string& path, const Json& request, absl::Duration patience);

  // Passes the events of a watch on, from the member that has answered last. Returns when
  // `gives_up` says so, or that member ends, loses its leader or has compacted the revision to
  // start at.
  void Watch(const Json& request, const std::function<void(const Json& events)>& on_events,
             const std::function<bool()>& gives_up);

  // Makes Call return CANCELLED from now on. Any thread may call this.
  void Cancel() { https_->Cancel(); }

 private:
  EtcdClient() = default;
  absl::StatusOr<Json> Ask(const SiteAddress& member, const std::string& path,
                           const std::string& request, absl::Duration timeout) const;

  std::unique_ptr<HttpsClient> https_;
  std::vector<SiteAddress> members_;  // with their client ports
  size_t preferred_ = 0;              // which has answered last
  // How long the next call's first tries wait, if that is more than the least.
  absl::Duration learnt_timeout_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_ETCD_CLIENT_H_
