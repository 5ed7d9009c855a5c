// Computes what one exchange costs on a cluster: time = latency_ms + ms_per_mb * size +
// distance_ms.
//
// In the equations, a message has s bytes, and a group has m workers on M machines with p members
// each. q groups share a machine's card in this round. A rate of g Gbit/s takes 8 / g ms per MB.
//
//   RING, inside a machine   collective + 2 (m-1) hops + 2 (m-1)/m s / node
//   RING, across machines    the same with the rate min(pair, nic / q) of its slowest link
//   TWO_LEVEL                collective + 2 hops inside + 2 hops across
//                              + 2 (p-1)/p s / node + 2 (M-1)/M s / min(p (M-1) pair, nic / q)
//   TWO_LEVEL, unequal p     All members send to all others directly, in two rounds. This takes as
//                            long as the slowest of the machines' cards, pairs and members.
//   edges                    collective + 1 hop + s / rate. A worker sends all its messages at
//                            once. Those inside the machine share the rate node. Each other one
//                            gets min(pair, nic / messages through the busier of the two cards).
//   groups as edges          The same, with an edge from every member to every other one.
//
// node, pair and nic are rates. pair is that of LinkBetween (cluster.h), whose latency is the
// distance of each hop across machines. If cards are half duplex, what they receive counts too, so
// q is doubled. In a sum across machines, a machine sends at most sum_window_mb per round trip, and
// what it sends also takes the time of sum_gbps.
//
// Sources: the usual cost model of collectives in latency and bandwidth (Thakur, Rabenseifner,
// Gropp, "Optimization of collective communication operations in MPICH", 2005), and
// comm/two_level_all_reduce.h.
#ifndef CLUSTER_EXCHANGE_COSTS_H_
#define CLUSTER_EXCHANGE_COSTS_H_

#include <vector>

#include "cluster/cluster.h"
#include "topology/topology.h"

namespace starling {

struct ExchangeCost {
  double latency_ms = 0;
  double ms_per_mb = 0;
  double distance_ms = 0;  // how long bytes are on their way after they have left

  // Returns how long the members are busy. They can begin the next exchange while bytes are on
  // their way.
  double BusyMs(double mb) const { return latency_ms + ms_per_mb * mb; }
  double Ms(double mb) const { return BusyMs(mb) + distance_ms; }  // until the bytes have arrived
};

// Says who waits for whom in one round, and how long the exchange then takes. With `groups`, entry
// e is a group whose members start and end together. Otherwise entry e is worker e, and its members
// are the workers from which it receives, itself included.
struct RoundCosts {
  bool groups = false;
  std::vector<int> begin;  // entry e has members[begin[e]] .. members[begin[e + 1] - 1]
  std::vector<int> members;
  std::vector<ExchangeCost> cost;  // by entry
};

class ExchangeCosts {
 public:
  // `cluster` must be complete and outlive this object.
  ExchangeCosts(const ClusterSpec& cluster, int workers);

  // With `groups_as_edges` the members of a group send to each other instead of forming one sum.
  RoundCosts OfRound(const MixingRound& round, bool groups_as_edges) const;

  // Returns the costs of a round in which all workers are one group.
  RoundCosts OfEveryone(bool groups_as_edges = false) const;

 private:
  struct Part {  // of a group on one machine
    int node;
    int members;
  };
  std::vector<Part> PartsOf(const std::vector<int>& group) const;
  RoundCosts OfGroups(const std::vector<std::vector<int>>& groups, bool as_edges) const;
  RoundCosts OfEdges(const MixingRound& round) const;
  ExchangeCost RingCost(const std::vector<Part>& parts, int m, int sharing) const;
  ExchangeCost TwoLevelCost(const std::vector<Part>& parts, int m, int sharing) const;
  ExchangeCost DirectCost(const std::vector<Part>& parts, int m, int sharing) const;
  ExchangeCost MessagesCost(const std::vector<Part>& parts, int sharing) const;
  void AddLibrary(const std::vector<Part>& parts, int m, ExchangeCost* cost) const;

  // Returns the slowest rate and the longest latency between any two machines of `parts`.
  Link WorstLink(const std::vector<Part>& parts) const;
  const Link& LinkOf(int node_a, int node_b) const;
  double CardGbps(int sharing) const;  // of one of `sharing` users
  int NodeOf(int worker) const { return worker / cluster_.workers_per_node(); }

  const ClusterSpec& cluster_;
  int workers_;
  int nodes_;
  std::vector<int> site_;                // by machine
  std::vector<std::vector<Link>> link_;  // by two sites
};

}  // namespace starling

#endif  // CLUSTER_EXCHANGE_COSTS_H_
