// Makes the list of runs from the definition of a sweep.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_EXPANSION_H_
#define EXPERIMENTS_SWEEP_EXPANSION_EXPANSION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/output/equivalents.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/sweep/expansion/definition.h"

namespace starling {

// One choice of values for everything that the sweep varies. It runs with several seeds.
struct SweepCombination {
  std::vector<std::string> values;       // one for each of Expansion::columns
  std::vector<std::string> assignments;  // how it differs from the base, as "path=value", in order
  std::vector<std::string> notes;        // which fields were dropped because their plug-in changed
  std::vector<std::string> upgrade_notes{};  // as in Job
  // The rest is for the trials of a search (search.h).
  bool is_own = false;       // whether this is the arm's own setting, with no tuned value assigned
  int extension = 0;         // which extension has added it, from 1
  int extended_column = -1;  // in which it then lies beyond the winner
};

struct SweepRun {
  std::string id;       // see run_id.h
  int combination = 0;  // its index in Expansion::combinations
  uint64_t seed = 0;
  Experiment config;          // the resolved config
  Fingerprints fingerprints;  // of what the combination reads; those of generated data: any seed's
  int format = kFormatVersion;  // of the sweep's origin
  // Whether `id` is that of an earlier Starling. The stored config, by which the run is recognized,
  // must stay then.
  bool has_earlier_id = false;

  // Returns the name of the config that trains the run (SweepDirectory::ConfigPath).
  std::string config_name() const { return has_earlier_id ? id + ".upgraded" : id; }
};

// A combination that does not run, and why.
struct Dropped {
  std::vector<std::string> values;
  std::string reason;
  std::vector<std::string> same_as{};  // the values of the combination whose runs it would repeat
};

struct Expansion {
  std::vector<std::string> columns;  // "arm", if there are arms, and then the paths of the axes
  std::vector<SweepCombination> combinations;
  std::vector<SweepRun> runs;  // sorted by combination and then by seed
  std::vector<Dropped> dropped;
};

// Returns all runs of a sweep. If the sweep has fields to tune, these are the runs of its first
// stage: every combination with every value of `tune`, or with the trials of a search (search.h).
// The tuned columns come last, and the single seed is FirstTuningSeed. A combination that cannot
// run is INVALID_ARGUMENT, with what is wrong with it, unless drop_illegal is set.
absl::StatusOr<Expansion> ExpandSweep(const SweepDefinition& definition);

// Returns the runs of the first stage, and for its combinations `finalists` also the runs with the
// seeds that follow FirstTuningSeed, `tune_seeds` in all.
absl::StatusOr<Expansion> ExpandFinalists(const SweepDefinition& definition, const Expansion& first,
                                          const std::vector<int>& finalists);

// Returns the runs of the last stage: the combinations `chosen` from the first stage, with all
// seeds.
absl::StatusOr<Expansion> ExpandChosen(const SweepDefinition& definition, const Expansion& first,
                                       const std::vector<int>& chosen);

// Groups the combinations of the first stage. Those in a group differ only in what is tuned.
std::vector<std::vector<int>> TuningGroups(const SweepDefinition& definition,
                                           const Expansion& first);

// Returns the combinations of the first stage that were dropped for repeating others.
Equivalents EquivalentsOf(const Sweep& sweep, const Expansion& first);

// Returns what --dry_run shows: all runs, the fields that were dropped, and how many combinations
// were dropped for which reason.
std::string ExpansionText(const Expansion& expansion);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_EXPANSION_H_
