// Probes other sites' ports during a membership change, without blocking the caller.
#ifndef COMM_LIVE_PORT_PROBER_H_
#define COMM_LIVE_PORT_PROBER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "comm/live/link.h"
#include "comm/live/membership_log.h"
#include "comm/live/rules.h"

namespace starling {

// One process's reachability and liveness probes. Only one thread may use it at a time.
class PortProber {
 public:
  // A probe's thread calls this with a record for the slot of `change`.
  using Publish =
      std::function<void(int64_t change, const std::string& key, const std::string& value)>;

  // `log` must outlive the prober, and `links` must live until Stop has returned.
  PortProber(ProcessName name, const ChangeRules& rules, const MembershipLog* log,
             LinkFactory* links, Publish publish);

  // Publishes which of the jobs that it has not probed in this change accept a connection.
  void ProbeReachability(int64_t change, bool is_member);

  // Looks for closed ports at the `awaited` sites. A crash during a change raises no second alarm,
  // and would otherwise be noticed only after ChangeRules::silence.
  void ProbeLiveness(int64_t change, const std::vector<int>& awaited);
  const std::set<std::string>& gone() const { return gone_; }  // the jobs with a closed port

  void EndChange();
  void Stop();  // Waits for the probes, so the caller must hold no lock that `publish` takes.

 private:
  void CollectLivenessResults();
  void StartLivenessProbe(const std::string& job, const std::vector<std::string>& addresses);

  const ProcessName name_;
  const absl::Duration interval_;
  const absl::Duration reachability_timeout_;
  const MembershipLog* const log_;
  LinkFactory* const links_;
  const Publish publish_;

  std::atomic<int64_t> ended_changes_ = 0;  // An increment cancels the reachability probes.
  std::atomic<bool> has_batch_ended_ = false;
  absl::Time last_batch_ = absl::InfinitePast();
  std::set<std::string> probed_jobs_;
  std::list<std::future<void>> batches_;

  absl::Time last_liveness_probe_ = absl::InfinitePast();
  std::set<std::string> gone_;
  std::map<std::string, std::future<bool>> liveness_probes_;  // by job
};

}  // namespace starling

#endif  // COMM_LIVE_PORT_PROBER_H_
