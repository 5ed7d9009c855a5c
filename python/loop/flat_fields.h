// Lists the fields of a resolved config by their dotted paths.
#ifndef PYTHON_LOOP_FLAT_FIELDS_H_
#define PYTHON_LOOP_FLAT_FIELDS_H_

#include <string>
#include <vector>

#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"

namespace starling {

// A field that is set and is no message.
struct FlatField {
  const google::protobuf::FieldDescriptor* descriptor;
  std::string path;   // "algorithm.config.outer_lr"
  std::string value;  // as PrintText writes it
};

// Returns them in the order of PrintText, with those in the configs of plug-ins.
std::vector<FlatField> FlatFields(const google::protobuf::Message& message);

}  // namespace starling

#endif  // PYTHON_LOOP_FLAT_FIELDS_H_
