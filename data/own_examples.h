// Deals the examples of a validation or test split to the workers, so that each one's are
// distributed as its training examples are. Personalized models are scored on these.
#ifndef DATA_OWN_EXAMPLES_H_
#define DATA_OWN_EXAMPLES_H_

#include <cstdint>
#include <vector>

#include "data/dataset.h"
#include "data/partition.h"

namespace starling {

struct DealtExamples {
  // What a worker's examples have in common with those that it trains on.
  enum class By { kGroup, kClass, kNothing };
  By by = By::kNothing;

  std::vector<std::vector<int64_t>> of_worker;  // sorted; no example belongs to two workers
};

// Each worker gets the share of a group's examples that it has of the group's training examples.
// That needs the split's groups, and `by_group` or an assignment that divides no group. Otherwise
// classes take the place of groups. A group or class on which nobody trains is left out.
DealtExamples DealOwnExamples(const Dataset& dataset, Split split, const Assignment& assignment,
                              int workers, bool by_group, uint64_t seed);

}  // namespace starling

#endif  // DATA_OWN_EXAMPLES_H_
