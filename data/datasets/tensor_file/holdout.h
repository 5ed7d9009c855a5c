// Chooses the examples of the training arrays that become the validation and the test split.
#ifndef DATA_DATASETS_TENSOR_FILE_HOLDOUT_H_
#define DATA_DATASETS_TENSOR_FILE_HOLDOUT_H_

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "data/datasets/tensor_file/tensor_file.pb.h"
#include "data/group_splits.h"

namespace starling {

// The examples of the training arrays.
struct HoldoutPool {
  std::array<int64_t, 3> sizes = {};  // of the splits that come from there
  std::vector<int32_t> labels;        // empty without classes
  absl::Span<const int64_t> groups;   // empty without groups
};

// Returns how many of `total` examples the shares give to each split. One that has arrays of its
// own gets none.
absl::StatusOr<std::array<int64_t, 3>> HoldoutSizes(const TensorFileConfig& config, int64_t total);

// Returns the rows of each split, or none if the splits lie one after the other with pool.sizes.
// `notes` gets what the user should know of the choice.
absl::StatusOr<RowsBySplit> HoldoutRows(const TensorFileConfig& config, const HoldoutPool& pool,
                                        std::vector<std::string>* notes);

}  // namespace starling

#endif  // DATA_DATASETS_TENSOR_FILE_HOLDOUT_H_
