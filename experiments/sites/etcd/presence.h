// Which sites still run `train`. A member of etcd must outlive its own site's `train`, because the
// others need a quorum, and may end with the last of them. So each rewrites the key
// "present/WORKER" while it runs, and deletes it when it exits.
#ifndef EXPERIMENTS_SITES_ETCD_PRESENCE_H_
#define EXPERIMENTS_SITES_ETCD_PRESENCE_H_

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/repeater.h"
#include "experiments/sites/site.h"

namespace starling {

// Keeps this site's key fresh while it exists.
class Presence {
 public:
  // Does not wait for etcd. Has the errors of EtcdClient::Open.
  static absl::StatusOr<std::unique_ptr<Presence>> Announce(const SiteFolder& site);
  ~Presence();

 private:
  Presence() = default;

  std::string key_;  // in base64
  std::unique_ptr<EtcdClient> client_;
  std::atomic<bool> announced_{false};
  std::optional<Repeater> repeater_;
};

using PresentSites = std::map<std::string, std::string>;  // by key, a value that each write changes

// Returns a member's own copy of the keys, which needs no quorum.
absl::StatusOr<PresentSites> ReadPresence(EtcdClient* client);

// Decides from successive readings whether any site still runs. It compares no clocks of two sites.
class PresenceWatch {
 public:
  // A site that was killed or cut off counts for as long as it would wait for the others.
  static constexpr absl::Duration kLongestSilence = absl::Minutes(10);

  void See(const PresentSites& sites, absl::Time now);
  bool AnyPresent(absl::Time now) const;

 private:
  struct Seen {
    std::string value;
    absl::Time since;
  };
  std::map<std::string, Seen> seen_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_PRESENCE_H_
