// Refuses a graph that is too large to be built.
#ifndef TOPOLOGY_GRAPH_SIZE_H_
#define TOPOLOGY_GRAPH_SIZE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace starling {

// INVALID_ARGUMENT if topology `name` would hold more edges than the complete graph of 4,096
// workers, which takes 0.5 GB. `degree` is the mean number of a worker's neighbours in each of
// the `rounds` that are kept; more than all other workers count as all.
absl::Status CheckGraphSize(absl::string_view name, int workers, double degree, int rounds = 1);

}  // namespace starling

#endif  // TOPOLOGY_GRAPH_SIZE_H_
