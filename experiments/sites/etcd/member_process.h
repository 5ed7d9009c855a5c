// Runs a site's member of etcd as a child process, for `starling store`.
#ifndef EXPERIMENTS_SITES_ETCD_MEMBER_PROCESS_H_
#define EXPERIMENTS_SITES_ETCD_MEMBER_PROCESS_H_

#include "absl/status/status.h"
#include "experiments/sites/site.h"

namespace starling {

struct MemberOptions {
  bool replace = false;       // as for PrepareMember
  bool while_needed = false;  // end once no site runs `train` (presence.h)
};

// Returns FAILED_PRECONDITION, with advice, if no etcd of 3.4 or later is on the PATH.
absl::Status CheckEtcdIsInstalled();

// Returns OK once a signal has stopped the member or nobody needs it, and an error if etcd ends by
// itself. If the member runs already, this waits to take over, or with `while_needed` alone
// returns. The process must have no other threads that take signals.
absl::Status RunMember(const SiteFolder& site, const MemberOptions& options);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_MEMBER_PROCESS_H_
