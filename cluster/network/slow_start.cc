#include "cluster/network/slow_start.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "cluster/cluster.h"

namespace starling {

SlowStart::SlowStart(const ClusterSpec& cluster)
    : initial_(1e6 * cluster.tcp_initial_window_mb()),
      nic_bytes_per_second_(BytesPerSecond(CardPayloadGbps(cluster))),
      window_(initial_),
      unused_(initial_) {}

double SlowStart::StallSeconds(const FlowNetwork::Job& message, double pause) {
  if (initial_ == 0 || message.flows.empty() || message.distance == 0) return 0;
  constexpr double kTimeoutMargin = 0.2;  // Linux's TCP_RTO_MIN, which it adds to the round trip
  const double round_trip = 2 * message.distance;
  const double rate = std::min(message.flows[0].bytes_per_second, nic_bytes_per_second_);
  const double timeouts = std::floor(pause / (round_trip + kTimeoutMargin));
  window_ = std::max(initial_, window_ * std::exp2(-timeouts));
  paused_ += pause;
  if (paused_ >= round_trip) {  // Nothing is in flight any more.
    unused_ = window_;
    paused_ = 0;
  }
  double stall = 0, bytes = message.flows[0].bytes;
  while (window_ < rate * round_trip && bytes > unused_) {
    bytes -= unused_;
    stall += std::max(0.0, round_trip - window_ / rate - std::exchange(paused_, 0));
    unused_ = window_ *= 2;
  }
  unused_ = std::max(0.0, unused_ - bytes);
  return stall;
}

}  // namespace starling
