// Says how messages and sums use a cluster's network, by the formulas of cluster/exchange_costs.h.
// Only the share of a card that a transfer gets does not come from a formula here, but from the
// network.
//
// A sum over a group of m workers with p on each of M machines, s bytes:
//   RING        2 (m-1)/m s through every card of the group, or inside the machine
//   TWO_LEVEL   2 (M-1)/M s through every card, and 2 (p-1)/p s inside each machine
// is one flow around the group's machines. So a card sees one flow for each group that crosses it,
// whatever m is. The transfers inside machines and the latencies are times that follow.
#ifndef CLUSTER_NETWORK_JOBS_H_
#define CLUSTER_NETWORK_JOBS_H_

#include "absl/types/span.h"
#include "cluster/cluster.pb.h"
#include "cluster/network/flow_network.h"

namespace starling {

// Return the network's job for a message, and for a sum over a sorted group. `left` is the share of
// their rates that the links between these workers have. The caller sets `done`.
FlowNetwork::Job MessageJob(const ClusterSpec& cluster, int workers_per_node, int from, int to,
                            double bytes, double left = 1);
FlowNetwork::Job SumJob(const ClusterSpec& cluster, int workers_per_node,
                        absl::Span<const int> group, double bytes, double left = 1);

}  // namespace starling

#endif  // CLUSTER_NETWORK_JOBS_H_
