// A site's member of etcd: its config, and its return after it has lost its data.
#ifndef EXPERIMENTS_SITES_ETCD_ETCD_MEMBER_H_
#define EXPERIMENTS_SITES_ETCD_ETCD_MEMBER_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "experiments/sites/site.h"

namespace starling {

// Returns the text of etcd.yaml, whose paths are relative to the site's folder.
std::string EtcdConfig(const SiteFolder& site, const std::string& cluster_token);

struct MemberStart {
  std::string config;     // the name of a file in the site's folder
  bool replaced = false;  // whether the cluster has a new member in place of the old one
};

// Returns whether the member has data. Without them etcd bootstraps or joins.
bool HasRaftLog(const SiteFolder& site);

// Returns how to start the site's member. Raft forbids a member to forget its votes, so one without
// data that the cluster has seen before is removed and added anew, for which the other members need
// a quorum. It waits for that quorum, or for enough others without data to bootstrap the cluster
// (founding.h), and returns CANCELLED once `is_needed`, which may be null, returns false.
// `replace` sets existing data aside first, and fails if there is no such quorum.
absl::StatusOr<MemberStart> PrepareMember(const SiteFolder& site, bool replace,
                                          const std::function<bool()>& is_needed = nullptr);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_ETCD_MEMBER_H_
