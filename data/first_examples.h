// The examples on which a user's module is tried before a run (Model::Context::read_examples).
#ifndef DATA_FIRST_EXAMPLES_H_
#define DATA_FIRST_EXAMPLES_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "data/dataset.h"

namespace starling {

// Returns a function that reads `count` examples from all over the training split, since data are
// often sorted by class. A batch of four is that of two, twice, which tells a sum from a mean. The
// function is empty if the examples are not on this machine. `dataset` must outlive it.
std::function<absl::Status(int64_t count, Batch* batch)> FirstExamplesOf(const Dataset& dataset);

}  // namespace starling

#endif  // DATA_FIRST_EXAMPLES_H_
