#include "topology/graph_size.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace starling {

absl::Status CheckGraphSize(absl::string_view name, int workers, double degree, int rounds) {
  constexpr double kMostEdges = 1 << 24;
  const double edges = std::min(degree, workers - 1.0) * workers * rounds;
  if (edges <= kMostEdges) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      "topology \"%s\" would have %.3g directed edges with %d workers, and the limit is %.0f; use "
      "fewer workers or a sparser graph, or algorithm \"local_sgd\" to average all",
      name, edges, workers, kMostEdges));
}

}  // namespace starling
