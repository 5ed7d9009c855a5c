// TCP's slow start on the connection from one stage of a pipeline to another.
//
// A sender may have one window in flight per round trip, and the window doubles with each round
// trip until it fills the link (RFC 5681, section 3.1). A pause shrinks it again (section 4.1):
// Linux halves it once per retransmission timeout, down to the initial window. Under GPipe each
// direction pauses while the other one works, so every hop pays for a slow start in every step.
#ifndef CLUSTER_NETWORK_SLOW_START_H_
#define CLUSTER_NETWORK_SLOW_START_H_

#include "cluster/cluster.pb.h"
#include "cluster/network/flow_network.h"

namespace starling {

class SlowStart {
 public:
  SlowStart() = default;  // It never stalls.

  // `cluster` is complete. Without tcp_initial_window_mb it never stalls either.
  explicit SlowStart(const ClusterSpec& cluster);

  // Returns the seconds for which the next message (MessageJob of jobs.h) waits for the window to
  // open. `pause` is the time since the previous one has left.
  double StallSeconds(const FlowNetwork::Job& message, double pause);

 private:
  double initial_ = 0, nic_bytes_per_second_ = 0;
  double window_ = 0, unused_ = 0;  // bytes of the current round trip
  double paused_ = 0;               // seconds of it
};

}  // namespace starling

#endif  // CLUSTER_NETWORK_SLOW_START_H_
