// Finds runs that a sweep directory holds under another id than RunId gives them today. Format 1
// computed ids differently, and a user's plug-in may have gained a field.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_STORED_RUNS_H_
#define EXPERIMENTS_SWEEP_EXPANSION_STORED_RUNS_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"

namespace starling {

class StoredRuns {
 public:
  // Reads the files <id>.textproto in `folder`. Those that this program cannot read match no run.
  static StoredRuns Read(const std::string& folder);

  // Returns the id under which the run is stored, and RunId if it is not.
  std::string IdOf(const Experiment& config, const Fingerprints& fingerprints,
                   const std::vector<std::string>& assignments) const;

 private:
  struct Run {
    std::string id;
    Experiment config;  // as it was stored, so that its id can be computed again
  };

  std::set<std::string> ids_;
  std::multimap<std::string, Run> by_text_;  // by IdentityText of the upgraded config
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_STORED_RUNS_H_
