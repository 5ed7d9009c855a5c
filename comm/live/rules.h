// The policies of the membership protocol, for `starling train` and for loops alike: timeouts,
// retries, which state a run resumes from, and when it has ended. decision.h applies them, and
// docs/faults.md lists the limits.
#ifndef COMM_LIVE_RULES_H_
#define COMM_LIVE_RULES_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "comm/live/membership_log.h"
#include "comm/live/notes.pb.h"
#include "comm/processes/network.h"

namespace starling {

// The settings that messages about a time limit name.
inline constexpr char kTimeoutSetting[] = "mixing.timeout_seconds";
inline constexpr char kGraceSetting[] = "mixing.grace_seconds";

// The timeouts and policies by which membership changes are decided.
struct ChangeRules {
  // Returns the rules for `sites` with disks of their own, which join while the others train.
  static ChangeRules OfSites(int sites, int min_workers, double timeout_seconds);

  std::vector<int> first_sites;  // that a new run waits for
  int min_workers = 1;
  int64_t interval = 1;     // steps from one mixing to the next
  bool catches_up = false;  // whether a site can download while the others train

  // A site whose report is missing for this long has failed.
  absl::Duration silence = kSiteSilence;
  // Replaces `silence` while the members are busy, and limits the wait for an exchange.
  absl::Duration timeout = absl::Seconds(600);
  // After this long, min_workers sites start a run without the others.
  absl::Duration start_timeout = absl::Seconds(60);
  // Replaces `start_timeout` if the run resumes from a step after 0.
  absl::Duration resume_timeout = absl::Seconds(60);
  absl::Duration probe_interval = absl::Milliseconds(250);  // between probes of ports
  absl::Duration first_backoff = absl::Milliseconds(500);   // of RetryBackoff

  // After so long a site says what it waits for, and stops waiting if it wants to leave.
  absl::Duration long_wait = absl::Seconds(10);

  // Returns how long a port may take to accept a connection.
  absl::Duration reachability_timeout() const { return std::min(long_wait, silence / 3); }

  // Sites that stop within this time of one another need no change of members.
  absl::Duration joint_stop_window() const { return long_wait / 10; }

  // Whether a site applies with the step of its checkpoint, or with -1 if it has lost that. The run
  // then never starts anew in its place.
  bool has_checkpoints = false;
  // Whether the run starts again from an applicant's state that is later than the members'.
  bool furthest_wins = false;

  // Whether a site that is late for an exchange is waited for as long as heartbeats arrive.
  bool awaits_stragglers = false;

  // Whether a run that would go back waits for its last members, who may have a later state.
  bool awaits_members = false;

  // Whether a wait for sites that have not started, or for the store that they run, has no limit.
  bool awaits_absent_sites = false;

  // Returns why two sites cannot train together, by their notes, or "". May be null.
  std::function<std::string(int site, const std::string& note, int reference,
                            const std::string& of_reference)>
      incompatibility = nullptr;
};

// Returns ChangeRules::awaits_absent_sites for a run across sites, also one with fixed members.
bool AwaitsAbsentSites();

// Exponential backoff for attempts to join, each of which costs the members a change.
class RetryBackoff {
 public:
  explicit RetryBackoff(const ChangeRules& rules = {}) : first_(rules.first_backoff) {}

  // Returns no pause for the first failure after a long time without any.
  absl::Duration AfterFailure(absl::Time now);

 private:
  const absl::Duration first_;
  absl::Duration pause_;
  absl::Time failed_ = absl::InfinitePast();
};

// Returns the sites outside the largest group that makes the same call. `calls` has a signature for
// each site, which is even if the site trains. In a tie a training group wins, and then the group
// with the lowest rank. Sites that are `stopping` do not count towards a group's size.
std::vector<int> SitesOutOfStep(const std::map<int, uint64_t>& calls,
                                const std::set<int>& stopping = {});

// Returns what the log knows of the run after entry number `change`, which may be -1.
live::Run RunAfter(const MembershipLog& log, int64_t change);

// The preference among training states when a run starts, from worst to best. Within a kind the
// later step wins.
enum class StateKind {
  kLost,        // damaged, or partly overwritten by a download
  kMadeAlone,   // by a site that the run has continued without
  kEmpty,       // of step 0
  kOfOtherRun,  // A run may branch off it, but never switches to it.
  kOfRun,       // or of unknown origin, as those of `starling train` are
};
StateKind KindOf(const live::Report& applicant, const live::Run& run);

// Returns whether a state was trained since `run` has last started or resumed.
bool IsOfLastStart(const live::Origin& origin, const live::Run& run);

// Returns whether a state after `steps` steps proves that `run` has ended.
bool IsFinalState(const live::Origin& origin, int64_t steps, const live::Run& run);

// Returns whether a site with the state of `step` is too late for the run `name`, which has ended
// at `end`. Without a name, an empty start means a new run.
bool HasMissedEnd(const std::string& name, int64_t end, int64_t step, bool wants_more_steps);
bool HasMissedEnd(const live::Report& applicant, const live::Run& run);

}  // namespace starling

#endif  // COMM_LIVE_RULES_H_
