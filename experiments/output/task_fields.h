// Tells the fields that define a task from those of the method that solves it.
#ifndef EXPERIMENTS_OUTPUT_TASK_FIELDS_H_
#define EXPERIMENTS_OUTPUT_TASK_FIELDS_H_

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/string_view.h"

namespace starling {

// `path` may be followed by "=value". docs/results.md lists these fields.
inline bool BelongsToTask(absl::string_view path) {
  constexpr absl::string_view kTaskFields[] = {"dataset", "partition",        "model",
                                               "workers", "workers_per_node", "backend",
                                               "faults",  "conditions"};
  return absl::c_linear_search(
      kTaskFields, absl::StripAsciiWhitespace(path.substr(0, path.find_first_of(".[="))));
}

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_TASK_FIELDS_H_
