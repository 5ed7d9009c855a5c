// How the members of etcd that have no data agree to bootstrap the cluster.
//
// A member cannot tell its first start from a start after its folder was restored from a backup.
// If it bootstrapped on its own, it would vote under its old identity with an empty log, and
// together with a stale member could outvote what was committed. So members without data first
// greet each other at etcd's peer port. One that has data runs etcd there, and greets nobody.
#ifndef EXPERIMENTS_SITES_ETCD_FOUNDING_H_
#define EXPERIMENTS_SITES_ETCD_FOUNDING_H_

#include <functional>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/sites/site.h"

namespace starling {

// `blank` has the members that are known to have no data, and whether each knows that the cluster
// has run. A majority may bootstrap if none of them does. Otherwise all must be without data, so
// that no log is left to be outvoted.
bool MayBootstrap(const std::map<int, bool>& blank, int members);

// Greets the other members until MayBootstrap holds, and returns true. Returns false as soon as
// `gives_up` does, and FAILED_PRECONDITION if the port is taken.
absl::StatusOr<bool> AwaitFounders(const SiteFolder& site, const std::function<bool()>& gives_up);

// Notes that the cluster of this site has run: in the site's folder, and in a run directory, which
// may outlive the folder. Folders from another `starling sites` are of another cluster.
absl::Status NoteClusterHasRun(const SiteFolder& site);
absl::Status NoteClusterInRun(const SiteFolder& site, const std::string& run_directory);

// Carries the note of the run directory over to the folder, if it is about this cluster.
absl::Status RecallClusterFromRun(const SiteFolder& site, const std::string& run_directory);

bool ClusterHasRun(const SiteFolder& site);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_FOUNDING_H_
