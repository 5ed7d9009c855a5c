// A cluster's network in SimGrid. Bytes flow between machines and share their network cards.
//
// The flows that pass a card share its rate by max-min fairness. This is SimGrid's model CM02
// without its corrections for TCP. The only bottlenecks are cards and each flow's own limit. All
// calls must come from workers, which are SimGrid's actors, or from the functions that this class
// calls back.
#ifndef COMM_BACKENDS_SIM_NETWORK_H_
#define COMM_BACKENDS_SIM_NETWORK_H_

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <vector>

#include "cluster/cluster.pb.h"
#include "cluster/network/flow_network.h"

namespace simgrid::s4u {
class Host;
}  // namespace simgrid::s4u

namespace starling {

class SimNetwork final : public FlowNetwork {
 public:
  // Builds the cluster in SimGrid's engine, which must be new (engine.h). `cluster` must be
  // complete (cluster/cluster.h).
  SimNetwork(const ClusterSpec& cluster, int workers, int workers_per_node);

  // Forgets all flows under way. The engine must still be alive.
  ~SimNetwork() override;

  void Start(Job job) override;
  void Later(double seconds, std::function<void()> done) override;
  double now() const override;

  // Returns the host on which a worker runs.
  simgrid::s4u::Host* home(int worker) const { return workers_[worker]; }

 private:
  struct UnderWay;
  struct Passage;
  struct Kernel;

  void StartFlow(const Flow& flow, const std::shared_ptr<UnderWay>& job);
  void EndOfFlow(Passage* passage);

  bool half_duplex_;
  std::vector<simgrid::s4u::Host*> workers_;    // joined by their machine's bus
  std::vector<simgrid::s4u::Host*> machines_;   // for flows one way through a card
  std::vector<simgrid::s4u::Host*> both_ways_;  // for flows both ways through it
  std::list<std::unique_ptr<Passage>> passages_;
  std::unique_ptr<Passage> last_passage_;  // must outlive the call that ends it
  std::unique_ptr<Kernel> kernel_;
};

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_NETWORK_H_
