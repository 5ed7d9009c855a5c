// Decides which transfers of one kind are under way. Every worker has one channel for them, which
// serves transfers in the order in which both sides were ready. Transfers of one set pass a channel
// together, also if others became ready in between. A set of several transfers has one worker.
// While bytes are on their way to a place far away, the next transfer can follow them.
#ifndef CLUSTER_NETWORK_CHANNELS_H_
#define CLUSTER_NETWORK_CHANNELS_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "cluster/network/flow_network.h"
#include "cluster/network/slow_start.h"

namespace starling {

struct Transfer {
  std::vector<int> workers;  // whose channels it occupies, all at the same time
  int64_t set = 0;
  FlowNetwork::Job job;
};

class Channels {
 public:
  // `network` is not owned. Each channel gets a copy of `connection`, which may stall only if the
  // channel carries single messages to one peer.
  Channels(int workers, FlowNetwork* network, const SlowStart& connection = SlowStart())
      : network_(network), channels_(workers) {
    for (Channel& channel : channels_) channel.connection = connection;
  }

  void Add(Transfer transfer);

 private:
  struct Channel {
    std::deque<std::shared_ptr<Transfer>> waiting;
    int under_way = 0;
    int64_t set = 0;  // of the transfers under way
    SlowStart connection;
    double free_since = 0;
  };

  bool Joins(const Transfer& transfer) const;  // whether its set is under way
  bool MayStart(const Transfer& transfer) const;
  void StartNext(int worker);  // Starts all that may start at this channel.
  void StartNow(const std::shared_ptr<Transfer>& transfer);

  FlowNetwork* network_;
  std::vector<Channel> channels_;
};

}  // namespace starling

#endif  // CLUSTER_NETWORK_CHANNELS_H_
