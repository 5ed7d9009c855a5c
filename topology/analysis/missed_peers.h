// Finds out that a vector which is mixed only every few rounds meets only some of its peers.
#ifndef TOPOLOGY_ANALYSIS_MISSED_PEERS_H_
#define TOPOLOGY_ANALYSIS_MISSED_PEERS_H_

#include <cstdint>
#include <string>

#include "topology/topology.h"

namespace starling {

// Watches the rounds in which one worker uses one mixer.
class MissedPeers {
 public:
  // Each use takes `rounds` rounds, from `round` on. Returns a warning at most once, and else "".
  std::string AfterUse(const Topology& topology, int worker, int64_t round, int rounds);

 private:
  int64_t last_round_ = -1;
  int64_t gap_ = 0;
  int equal_gaps_ = 0;
};

}  // namespace starling

#endif  // TOPOLOGY_ANALYSIS_MISSED_PEERS_H_
