// Divides examples that belong to groups, such as users or hospitals, into splits.
//
// `groups` has the group of each example. The results are the examples of the training, validation
// and test split, each in rising order, and they are the same in every run.
#ifndef DATA_GROUP_SPLITS_H_
#define DATA_GROUP_SPLITS_H_

#include <array>
#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace starling {

using RowsBySplit = std::array<std::vector<int64_t>, 3>;

// Both take `validation` and `test` examples from all groups in proportion to their sizes. Every
// group keeps a training example, so the held-out splits are smaller if groups are tiny.
//
// The first takes the end of each group, first validation, then test. The second takes evenly
// spaced examples of each class in each group; `labels` may be empty.
RowsBySplit SplitAtEndsOfGroups(absl::Span<const int64_t> groups, int64_t validation, int64_t test);
RowsBySplit SplitEvenlyInGroups(absl::Span<const int64_t> groups, absl::Span<const int32_t> labels,
                                int64_t validation, int64_t test);

// Returns whether the examples are so sorted by class that `splits`, from SplitAtEndsOfGroups,
// misrepresent the classes of all data or of the groups.
bool EndsOfGroupsAreBiased(const RowsBySplit& splits, absl::Span<const int64_t> groups,
                           absl::Span<const int32_t> labels);

// Holds out these shares of the groups whole, and at least one group for a share above 0. They are
// random ones, or with `from_end` those that begin last. INVALID_ARGUMENT if no group is left.
absl::StatusOr<RowsBySplit> SplitBetweenGroups(absl::Span<const int64_t> groups,
                                               double validation_share, double test_share,
                                               bool from_end);

}  // namespace starling

#endif  // DATA_GROUP_SPLITS_H_
