// Makes the runs of a sweep's combinations, one combination after the other.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_EXPANDER_H_
#define EXPERIMENTS_SWEEP_EXPANSION_EXPANDER_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/launch/jobs.h"
#include "experiments/sweep/expansion/definition.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/expansion/preflight.h"

namespace starling {

class Expander {
 public:
  // The definition must outlive the expander.
  Expander(const SweepDefinition& definition, std::vector<std::string> columns);

  // The seeds of the runs are the base's seed plus each of `seeds`. The combination is dropped if
  // it is excluded, repeats a run, or is invalid under drop_illegal.
  absl::Status Add(SweepCombination combination, const std::vector<int>& seeds);

  // Lets later combinations repeat the runs so far.
  void ForgetRuns() { points_.clear(); }

  // Returns what was added, and starts anew.
  Expansion Take();

  // The same, but fails as CheckHasRuns does.
  absl::StatusOr<Expansion> Finish();

  // Returns the base with `assignments`, neither resolved nor checked.
  absl::StatusOr<Experiment> ConfigWith(const std::vector<std::string>& assignments) const;

 private:
  // Returns the runs of a combination, and fills in its notes.
  absl::StatusOr<std::vector<SweepRun>> MakeRuns(SweepCombination* combination,
                                                 const std::vector<int>& seeds,
                                                 std::string* why_excluded);

  // Plans the run of a combination, unless it is excluded. Then `why_excluded` says why.
  absl::StatusOr<Job> MakeJob(const SweepCombination& combination, std::string* why_excluded);

  // Returns "" if the config is not excluded. A condition holds if making it true changes nothing.
  std::string WhyExcluded(const Experiment& config) const;

  const Sweep& sweep_;
  const StoredRuns& stored_runs_;
  Preflight& preflight_;
  Job base_;
  Expansion expansion_;
  std::map<std::string, std::vector<std::string>> points_;  // the values, by id
  std::shared_ptr<const Dataset> dataset_;  // kept so that the next plan need not read it again
};

// Returns INVALID_ARGUMENT if all combinations were dropped.
absl::Status CheckHasRuns(const Expansion& expansion);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_EXPANDER_H_
