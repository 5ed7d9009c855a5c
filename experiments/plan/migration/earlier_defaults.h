// Applies the history of config fields (field_changes.h) to a config and to those of its plug-ins.
// Plug-ins that the program does not link are passed over.
#ifndef EXPERIMENTS_PLAN_MIGRATION_EARLIER_DEFAULTS_H_
#define EXPERIMENTS_PLAN_MIGRATION_EARLIER_DEFAULTS_H_

#include "absl/types/span.h"
#include "experiments/plan/migration/field_changes.h"
#include "google/protobuf/message.h"

namespace starling {

// Gives each unset field that has changed since `format` the value that its absence meant then.
// Call it before Resolve, which would fill in today's default.
void FillDefaultsOf(int format, google::protobuf::Message* config,
                    absl::Span<const FieldChange> changes = FieldChanges());

// Clears each field that was added after `format` and has the value that its absence meant then. A
// resolved config that uses nothing new then prints as it did in that format.
void OmitFieldsAddedAfter(int format, google::protobuf::Message* config,
                          absl::Span<const FieldChange> changes = FieldChanges());

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_EARLIER_DEFAULTS_H_
