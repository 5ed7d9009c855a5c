// Turns the reports of a change into its entry. Any process may propose one, and the store keeps
// the first, so proposals need not be equal.
//
// The members that have reported, and are not suspected, stay. The cut is the fewest averages that
// any of their processes holds, and the step is the latest that any has promised. Other sites that
// have reported join at that step, or first catch up beside the run. If no member is left, the run
// starts from the site with the latest state.
#ifndef COMM_LIVE_DECISION_H_
#define COMM_LIVE_DECISION_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "comm/live/ledger.h"
#include "comm/live/notes.pb.h"

namespace starling {

struct ChangeRules {
  std::vector<int> first_sites;  // that a new run waits for
  int min_workers = 1;
  int64_t interval = 1;     // steps from one mixing to the next
  bool catches_up = false;  // whether a site can download while the others train

  absl::Duration silence = absl::Seconds(30);         // after which a missing report means a loss
  absl::Duration timeout = absl::Seconds(600);        // the same while the members are busy
  absl::Duration start_patience = absl::Seconds(60);  // after which min_workers start a run
  absl::Duration between_knocks = absl::Milliseconds(250);  // at the ports of missing sites
};

// Returns nothing while reports are to be waited for. `gone` has jobs whose ports are closed, and
// `awaited` gets the sites that are missing.
std::optional<live::Entry> Decide(const Ledger& ledger, int64_t change, const ChangeRules& rules,
                                  const std::set<std::string>& gone, absl::Time now,
                                  std::vector<int>* awaited);

bool IsMemberBy(const live::Entry& entry, int site);

}  // namespace starling

#endif  // COMM_LIVE_DECISION_H_
