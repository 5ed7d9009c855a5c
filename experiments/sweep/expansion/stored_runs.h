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

  // Returns `id`, unless that run has loaded a module of the user's that has changed since. Then it
  // returns the first of a series of derived ids whose run is new or has today's modules. `notes`
  // gets the files for which a run trains again, and those that cannot be compared.
  std::string IdForModules(std::string id, const Experiment& config,
                           std::vector<std::string>* notes) const;

 private:
  struct Run {
    std::string id;
    // Both as they were stored, so that the id can be computed again.
    std::string text;
    Experiment config;
  };

  std::string runs_folder_;
  std::set<std::string> ids_;
  std::multimap<std::string, Run> by_text_;  // by IdentityText of the upgraded config
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_STORED_RUNS_H_
