// Tells the user which groups, such as users or hospitals, a data set has found.
#ifndef DATA_GROUP_NOTES_H_
#define DATA_GROUP_NOTES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace starling {

// Returns sentences that list the groups with their training examples, those without any, and
// names that may be two spellings of one group (similar_names.h). `all` has the group of every
// example in `source`, and `train` that of every training example. They are places in `names`,
// unless that is empty.
std::vector<std::string> NotesOnGroups(absl::string_view source, absl::Span<const int64_t> all,
                                       absl::Span<const int64_t> train,
                                       absl::Span<const std::string> names);

}  // namespace starling

#endif  // DATA_GROUP_NOTES_H_
