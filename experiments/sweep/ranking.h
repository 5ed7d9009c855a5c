// Says which runs of a sweep compete, and in which direction.
#ifndef EXPERIMENTS_SWEEP_RANKING_H_
#define EXPERIMENTS_SWEEP_RANKING_H_

#include <string>

#include "experiments/sweep/expansion/expansion.h"

namespace starling {

// The sweep's `larger_is_better` holds for its metric, and for the same quantity on another split.
bool PrefersLarger(const Sweep& sweep, const std::string& metric);

// Returns whether two runs have the same task and seed. Tuned fields are no part of a task.
bool AreComparable(const Sweep& sweep, const Expansion& expansion, const SweepRun& a,
                   const SweepRun& b);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_RANKING_H_
