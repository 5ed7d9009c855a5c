// Reads the groups of examples, by which partition "natural" divides them.
#ifndef DATA_DATASETS_TENSOR_FILE_GROUPS_H_
#define DATA_DATASETS_TENSOR_FILE_GROUPS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "data/formats/array_store.h"

namespace starling {

// Returns the numbers in the array at `place`, one for each of `examples` examples. If a table has
// names there, the numbers are places in `names_of_groups`.
// INVALID_ARGUMENT says what is there instead, and how Python turns names into numbers.
absl::StatusOr<std::vector<int64_t>> ReadGroups(
    absl::string_view place, int64_t examples, ArrayStore* store,
    std::vector<std::string>* names_of_groups = nullptr);

}  // namespace starling

#endif  // DATA_DATASETS_TENSOR_FILE_GROUPS_H_
