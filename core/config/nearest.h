// Finds the name that a user probably meant, for "did you mean ...?".
#ifndef CORE_CONFIG_NEAREST_H_
#define CORE_CONFIG_NEAREST_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace starling {

// Returns what follows the last '/', or all of `name` if it has none.
absl::string_view WithoutFolder(absl::string_view name);

// Returns the candidate with the smallest edit distance to `name`, regardless of upper and lower
// case. Of equally near ones it returns the first. Returns an empty string if even the nearest one
// differs in half of the longer name's letters or more. Names are also compared without their
// folders, so that "diloco" finds "methods/diloco".
std::string Nearest(absl::string_view name, const std::vector<std::string>& candidates);

// Returns the end of a sentence that complains about `name`: "; did you mean \"x\"?", or "." if
// nothing is near.
std::string DidYouMean(absl::string_view name, const std::vector<std::string>& candidates);

}  // namespace starling

#endif  // CORE_CONFIG_NEAREST_H_
