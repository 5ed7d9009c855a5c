// Rewrites stored configs and sweeps that have fields which the messages have lost.
//
// To remove a field of an algorithm, reserve its number, raise kFormatVersion, add a line to
// kRemovedFromAlgorithms in removed_fields.cc, and delete its lines in field_changes.cc.
#ifndef EXPERIMENTS_PLAN_MIGRATION_REMOVED_FIELDS_H_
#define EXPERIMENTS_PLAN_MIGRATION_REMOVED_FIELDS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "core/config/text_tree.h"
#include "experiments/plan/experiment.pb.h"
#include "google/protobuf/message.h"

namespace starling {

// Rewrites the tree of an experiment or a sweep of `format`.
void RewriteRemovedFields(int format, TextValue* root);

// ParseText after RewriteRemovedFields.
absl::Status ParseInFormat(int format, absl::string_view text, absl::string_view file,
                           google::protobuf::Message* message, TextLocations* locations = nullptr);

// Parses a resolved config of any format. Removed fields are dropped, and no other field changes.
absl::Status ParseWithoutRemovedFields(absl::string_view text, absl::string_view file,
                                       Experiment* config);

// Returns assignments that do to `base` what those of an arm or a sweep did in `format`.
std::vector<std::string> RewriteAssignments(int format, const Experiment& base,
                                            const std::vector<std::string>& assignments);

// Returns the path that holds what a stored axis over the removed `path` assigns, or "".
absl::string_view SuccessorOfPath(absl::string_view path);

// Returns whether some algorithm has lost a field called `name`.
bool IsRemovedFromAnAlgorithm(absl::string_view name);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_REMOVED_FIELDS_H_
