// Reads one field of a config by its path, as SetField writes one.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_FIELD_VALUE_H_
#define EXPERIMENTS_SWEEP_EXPANSION_FIELD_VALUE_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"

namespace starling {

struct FieldValue {
  const google::protobuf::FieldDescriptor* field = nullptr;  // null if there is no such field
  std::string text;  // as a table shows it, with a plug-in by its name; empty if it is unset
};

// `path` may lead into the config of a plug-in and into lists: "param_group[0].lr".
FieldValue ReadField(const google::protobuf::Message& config, absl::string_view path);

// Returns the field whose type and limits a range from `min` to `max` has, or null. For an argument
// of a part in Python, that follows from the range and from the argument's value in the config.
absl::StatusOr<const google::protobuf::FieldDescriptor*> FieldOfRange(
    const google::protobuf::Message& config, absl::string_view path, double min, double max);

bool HoldsIntegers(const google::protobuf::FieldDescriptor& field);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_FIELD_VALUE_H_
