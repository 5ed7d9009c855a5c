#include "experiments/sites/history.h"

#include <algorithm>
#include <cstddef>

namespace starling {

std::optional<HistoryConflict> FindConflict(const CommittedHistory& own,
                                            const CommittedHistory& store) {
  if (own.checkpoints.empty() || HasMark(store.checkpoints, own.checkpoints[0])) {
    return std::nullopt;
  }
  HistoryConflict conflict;
  conflict.own_step = own.checkpoints[0].step;
  conflict.store_step = store.checkpoints.empty() ? 0 : store.checkpoints[0].step;
  size_t common = 0;
  while (common < std::min(own.eras.size(), store.eras.size()) &&
         EraLines({own.eras[common]}) == EraLines({store.eras[common]})) {
    ++common;
  }
  // An era that only one side knows replaces all that came after its first step.
  for (const CommittedHistory* side : {&own, &store}) {
    for (size_t era = common; era < side->eras.size(); ++era) {
      const int64_t step = side->eras[era].step;
      if (step < conflict.fork.value_or(conflict.own_step)) conflict.fork = step;
    }
  }
  // Only a checkpoint that is older than all of the store's can be missing there for a good reason.
  const bool may_be_pruned =
      !store.checkpoints.empty() && conflict.own_step < store.checkpoints.back().step;
  if (may_be_pruned && !conflict.fork) return std::nullopt;
  return conflict;
}

}  // namespace starling
