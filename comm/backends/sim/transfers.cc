#include "comm/backends/sim/transfers.h"

#include <algorithm>

#include "cluster/network/jobs.h"

namespace starling {
namespace {

bool Contains(absl::Span<const int> group, int worker) {
  return std::binary_search(group.begin(), group.end(), worker);
}

// Returns the share of its rate that faults leave to the slowest pair in the group.
double RateLeft(const Faults& faults, absl::Span<const int> group, int64_t step) {
  double left = 1;
  for (const Faults::SlowLink& slow : faults.slow_link()) {
    const bool now =
        step >= slow.from_step() && (!slow.has_until_step() || step < slow.until_step());
    if (now && Contains(group, slow.worker()) && Contains(group, slow.other_worker())) {
      left = std::min(left, slow.rate());
    }
  }
  return left;
}

}  // namespace

Transfers::Transfers(const ClusterSpec* cluster, const Faults* faults, int workers_per_node)
    : cluster_(cluster), faults_(faults), workers_per_node_(workers_per_node) {}

FlowNetwork::Job Transfers::Message(int from, int to, double bytes, int64_t step) const {
  const int ends[] = {std::min(from, to), std::max(from, to)};
  return MessageJob(*cluster_, workers_per_node_, from, to, bytes, RateLeft(*faults_, ends, step));
}

FlowNetwork::Job Transfers::Sum(absl::Span<const int> group, double bytes, int64_t step) const {
  return SumJob(*cluster_, workers_per_node_, group, bytes, RateLeft(*faults_, group, step));
}

}  // namespace starling
