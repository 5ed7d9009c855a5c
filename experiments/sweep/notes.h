// What a reader of a sweep must know beside its numbers. Each function returns whole lines.
#ifndef EXPERIMENTS_SWEEP_NOTES_H_
#define EXPERIMENTS_SWEEP_NOTES_H_

#include <string>
#include <vector>

#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/results.h"
#include "experiments/sweep/sweep_directory.h"

namespace starling {

// Returns each distinct note or warning in the logs of these stages, with the runs that have it.
std::string NotesOfRuns(const SweepDirectory& directory,
                        const std::vector<const Expansion*>& stages);

// Names the tuned fields whose values all tie. `rows` are the results of `tuning` by tune_metric.
std::string WarningsOfTies(const SweepDefinition& definition, const Expansion& tuning,
                           const std::vector<RunResultRow>& rows);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_NOTES_H_
