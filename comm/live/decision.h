// The rule that decides a membership change from the processes' reports. Any process may propose an
// entry and the store keeps the first, so proposals need not be equal.
//
// Members that have reported and are not suspected survive. The cut follows the last transaction
// that all their processes hold, and the change applies at the latest step that any has promised.
// Other sites that have reported and can reach them all join at that step, or first catch up as
// learners. If no member survives, the run starts from the site with the best state (rules.h).
//
// A site that suspects one live peer after another is taken to be partitioned, and is dropped.
#ifndef COMM_LIVE_DECISION_H_
#define COMM_LIVE_DECISION_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "comm/live/membership_log.h"
#include "comm/live/notes.pb.h"
#include "comm/live/rules.h"

namespace starling {

// The reasons why a membership change cannot be decided yet.
struct PendingDecision {
  std::vector<int> awaited;
  std::string without_limit;  // describes a wait that has no timeout, if any
  std::vector<int> too_late;  // sites whose run has ended
};

// Returns the entry to propose, or nothing while reports are outstanding. `gone` lists the jobs
// whose ports have refused a liveness probe.
std::optional<live::Entry> Decide(const MembershipLog& log, int64_t change,
                                  const ChangeRules& rules, const std::set<std::string>& gone,
                                  absl::Time now, PendingDecision* pending);

bool IsMemberBy(const live::Entry& entry, int site);

}  // namespace starling

#endif  // COMM_LIVE_DECISION_H_
