// Reads experiments that were written for an earlier format.
#ifndef EXPERIMENTS_PLAN_MIGRATION_UPGRADE_H_
#define EXPERIMENTS_PLAN_MIGRATION_UPGRADE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Makes explicit what `config` meant in `format`. Call it after all assignments, which may choose
// other plug-ins, and before ResolveExperiment.
void UpgradeConfig(int format, Experiment* config);

// The same for a config that the `assignments` of an arm or a sweep have made of `base`, as
// RewriteAssignments returns them.
void UpgradeVariant(int format, const Experiment& base, const std::vector<std::string>& assignments,
                    Experiment* config);

// Parses the stored config of a run, which was read from `file`, and upgrades it. Errors are those
// of FormatOfText and ParseInFormat.
absl::StatusOr<Experiment> ParseStoredConfig(absl::string_view text, const std::string& file);

// Returns the value for an unset train.eval_every_steps, if `format` had another one than today.
// Unlike other defaults it depends on the data.
std::optional<int64_t> EarlierEvalInterval(int format, int64_t steps_per_epoch);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_UPGRADE_H_
