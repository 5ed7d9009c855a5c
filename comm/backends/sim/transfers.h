// Says how messages and sums use a cluster's network (cluster/network/jobs.h), some of whose links
// the config's faults slow down.
#ifndef COMM_BACKENDS_SIM_TRANSFERS_H_
#define COMM_BACKENDS_SIM_TRANSFERS_H_

#include <cstdint>

#include "absl/types/span.h"
#include "cluster/cluster.pb.h"
#include "cluster/network/flow_network.h"
#include "comm/faults.pb.h"

namespace starling {

class Transfers {
 public:
  // Nothing is owned.
  Transfers(const ClusterSpec* cluster, const Faults* faults, int workers_per_node);

  // Return the network's job for a message, and for a sum over a sorted group, that begins in
  // `step` of some member. The caller sets `done`.
  FlowNetwork::Job Message(int from, int to, double bytes, int64_t step) const;
  FlowNetwork::Job Sum(absl::Span<const int> group, double bytes, int64_t step) const;

  const ClusterSpec& cluster() const { return *cluster_; }

 private:
  const ClusterSpec* cluster_;
  const Faults* faults_;
  int workers_per_node_;
};

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_TRANSFERS_H_
