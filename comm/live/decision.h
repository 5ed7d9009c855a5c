// Turns the reports of a change into its entry. Any process may propose one, and the store keeps
// the first, so proposals need not be equal.
//
// The members that have reported, and are not suspected, stay. The cut is the fewest averages that
// any of their processes holds, and the step is the latest that any has promised. Other sites that
// have reported join at that step, or first catch up beside the run. If no member is left, the run
// starts from the site with the latest state.
//
// A site that cannot reach one peer after another, all of which live, is dropped in their place.
#ifndef COMM_LIVE_DECISION_H_
#define COMM_LIVE_DECISION_H_

#include <cstdint>
#include <functional>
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

  absl::Duration silence = absl::Seconds(30);          // after which a missing report means a loss
  absl::Duration timeout = absl::Seconds(600);         // the same while the members are busy
  absl::Duration start_patience = absl::Seconds(60);   // after which min_workers start a run
  absl::Duration resume_patience = absl::Seconds(60);  // the same from a state after step 0
  absl::Duration between_knocks = absl::Milliseconds(250);  // at the ports of missing sites

  // Whether a site applies with the step of its checkpoint, or with -1 if it has lost that. The run
  // then never starts anew in its place. With `furthest_wins` it starts again from a checkpoint
  // that is further than its members.
  bool has_checkpoints = false, furthest_wins = false;

  // Returns why two sites cannot train together, by their notes, or "". May be null.
  std::function<std::string(int site, const std::string& note, int lead, const std::string& leads)>
      misfit = nullptr;
};

// Returns nothing while reports are to be waited for. `gone` has jobs whose ports are closed, and
// `awaited` gets the sites that are missing.
std::optional<live::Entry> Decide(const Ledger& ledger, int64_t change, const ChangeRules& rules,
                                  const std::set<std::string>& gone, absl::Time now,
                                  std::vector<int>* awaited);

bool IsMemberBy(const live::Entry& entry, int site);

}  // namespace starling

#endif  // COMM_LIVE_DECISION_H_
