// The history of config fields: which were added, and what their absence used to mean.
//
// To add a field or change a default, raise kFormatVersion and add a line to
// field_changes.cc. Stored runs then keep their meaning and sweeps their run ids.
// //tests/releases/stored:fields_test fails until the line is there.
#ifndef EXPERIMENTS_PLAN_MIGRATION_FIELD_CHANGES_H_
#define EXPERIMENTS_PLAN_MIGRATION_FIELD_CHANGES_H_

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace starling {

struct FieldChange {
  enum Kind { kAdded, kNewDefault };

  int format;  // the first format with the change
  Kind kind;
  absl::string_view field;  // message and field, such as "AdamConfig.bias_correction"
  // The value, in text format, that does what earlier formats did without the field. It is empty if
  // leaving the field out still does that.
  absl::string_view before;
};

// Returns all changes, the oldest first.
absl::Span<const FieldChange> FieldChanges();

// Returns the first change of `field` after `format`, whose `before` is what a config of that
// format means by leaving the field out. It is null if the field has not changed since.
const FieldChange* ChangeAfter(int format, absl::string_view field,
                               absl::Span<const FieldChange> changes = FieldChanges());

// Returns whether `field` was added after `format`.
bool IsAddedAfter(int format, absl::string_view field,
                  absl::Span<const FieldChange> changes = FieldChanges());

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_FIELD_CHANGES_H_
