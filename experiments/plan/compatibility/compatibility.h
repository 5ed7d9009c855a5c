// The one table of which features (features.h) exclude each other. `train` and `verify` refuse by
// it, and `describe` and docs/compatibility.md are made of it.
#ifndef EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_H_
#define EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_H_

#include <optional>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/config/problem.h"
#include "experiments/plan/compatibility/features.h"
#include "optim/condition_options.h"

namespace starling {

struct Conflict {
  Feature option, other;

  // Names the field, says why, and says what would be right.
  Problem (*problem)(const RunSetup& setup);

  std::optional<Feature> unless = std::nullopt;  // with this feature too, the two go together

  bool HoldsIn(const FeatureSet& features) const {
    return features.Has(option) && features.Has(other) && !(unless && features.Has(*unless));
  }
};

absl::Span<const Conflict> AllConflicts();

// Returns the problem of a run whose passes cannot be batched. `why` can follow the word "but".
Problem CannotBatch(int workers_per_pass, absl::string_view why);

// Returns whether no two of the features exclude each other.
bool AreCompatible(const FeatureSet& features);

// Appends a problem for each conflict that `setup` knows of so far. An option that the algorithm
// refuses is reported once, because its other conflicts go away with it.
void CheckCompatibility(const RunSetup& setup, std::vector<Problem>* problems);

// Returns the setting that keeps members from changing in mid-step, with its name as the message.
std::optional<Problem> ObstacleToLiveMembers(const Experiment& config, const AlgorithmFacts& facts,
                                             const ConditionOptions& conditions);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_H_
