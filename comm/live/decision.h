// Turns the reports of a change into its entry. Any process may propose one, and the store keeps
// the first, so proposals need not be equal.
//
// The members that have reported, and are not suspected, stay. The cut is the fewest averages that
// any of their processes holds, and the step is the latest that any has promised. Other sites that
// have reported and reach them all join at that step, or first catch up beside the run. If no
// member is left, the run starts from the site with the best state (rules.h).
//
// A site that cannot reach one peer after another, all of which live, is dropped in their place.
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

// Why a change has no entry yet.
struct PendingDecision {
  std::vector<int> awaited;
  std::string without_limit;  // what is waited for, if only that or the user can end the wait
  std::vector<int> too_late;  // sites whose run has ended
};

// Returns nothing while reports are to be waited for. `gone` has jobs whose ports are closed.
std::optional<live::Entry> Decide(const MembershipLog& log, int64_t change,
                                  const ChangeRules& rules, const std::set<std::string>& gone,
                                  absl::Time now, PendingDecision* pending);

bool IsMemberBy(const live::Entry& entry, int site);

}  // namespace starling

#endif  // COMM_LIVE_DECISION_H_
