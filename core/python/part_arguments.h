// Lets a path such as algorithm.config.beta name a keyword argument of a part in Python. The
// argument lives in the text of config.make, so a config has one spelling of it.
#ifndef CORE_PYTHON_PART_ARGUMENTS_H_
#define CORE_PYTHON_PART_ARGUMENTS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "google/protobuf/message.h"

namespace starling {

// A call such as "Tracking(beta=0.5)".
class PythonCall {
 public:
  // Returns nothing unless `text` is a single call of a name.
  static std::optional<PythonCall> Parse(absl::string_view text);

  // Returns the expression of a keyword argument, or "".
  std::string Get(absl::string_view keyword) const;

  // `value` is as for --set, so true, false and bare words become Python's literals.
  void Set(absl::string_view keyword, absl::string_view value);

  std::string text() const;

 private:
  std::string function_;
  std::vector<std::string> arguments_;
};

struct PartArgument {
  std::string path_of_make;
  PythonCall call;
  std::string keyword;
};

// Returns nothing unless `path` leads into the config of a part in Python, and to no field there.
std::optional<PartArgument> PartArgumentAt(const google::protobuf::Message& config,
                                           absl::string_view path);

// Turns the assignment of such an argument into one of config.make, and returns others as they are.
std::string AsAssignmentOfField(const google::protobuf::Message& config,
                                absl::string_view assignment);

}  // namespace starling

#endif  // CORE_PYTHON_PART_ARGUMENTS_H_
