// Decides whether a site may adopt the history of the run's store.
//
// The store can fall behind a site, or take another way, if its members are restored from backups
// or replaced by new folders while that site is away. The site then has the only copy of its steps.
#ifndef EXPERIMENTS_SITES_HISTORY_H_
#define EXPERIMENTS_SITES_HISTORY_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/era_log.h"

namespace starling {

// What a run directory or a store has committed.
struct CommittedHistory {
  std::vector<EraRecord> eras;
  std::vector<CheckpointMark> checkpoints;  // the latest ones, newest first, without a gap
};

struct HistoryConflict {
  int64_t own_step = 0;    // of the site's latest checkpoint
  int64_t store_step = 0;  // of the store's, or 0

  // The step after which the two differ, where their eras tell.
  std::optional<int64_t> fork;
};

// Returns nothing if the site's latest checkpoint lies on the store's way. An era in which the site
// has committed nothing is no conflict, whether the store knows it or not.
std::optional<HistoryConflict> FindConflict(const CommittedHistory& own,
                                            const CommittedHistory& store);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_HISTORY_H_
