// A cluster's network in virtual time, for programs that are made of callbacks. The flows that pass
// a card share its rate by max-min fairness, as in backend "sim", which needs SimGrid for that.
#ifndef CLUSTER_NETWORK_FAIR_NETWORK_H_
#define CLUSTER_NETWORK_FAIR_NETWORK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "cluster/cluster.pb.h"
#include "cluster/network/flow_network.h"

namespace starling {

class FairNetwork final : public FlowNetwork {
 public:
  // `cluster` must be complete (cluster/cluster.h).
  FairNetwork(const ClusterSpec& cluster, int workers);

  // Only Run calls back. Calls that are due at the same time come in the order of asking.
  void Start(Job job) override;
  void Later(double seconds, std::function<void()> done) override;

  // Lets time pass until nothing is under way.
  void Run();

  double now() const override { return now_; }

 private:
  struct Running;  // a job
  struct Stream;   // one of its flows

  // One direction of a card, or of a worker's connection to the others on its machine.
  struct Port {
    double bytes_per_second = 0;
    std::vector<std::shared_ptr<Stream>> streams;
    bool visited = false;  // These three are Share's.
    double spare = 0;
    int sharers = 0;
  };
  struct Call {
    double at = 0;
    int64_t number = 0;
    std::function<void()> done;

    bool operator>(const Call& other) const {
      return at != other.at ? at > other.at : number > other.number;
    }
  };

  std::vector<int> PortsOf(const Flow& flow) const;
  void End(const std::shared_ptr<Stream>& stream);

  // Returns the streams whose rates depend on the changed ports, and prepares their ports.
  std::vector<std::shared_ptr<Stream>> Affected();
  void Share();
  void SetRate(const std::shared_ptr<Stream>& stream, double rate);

  const int workers_;
  const bool half_duplex_;
  std::vector<Port> ports_;   // out and in of each worker, then of each machine
  std::vector<int> changed_;  // ports that have gained or lost a stream since the last Share
  std::vector<Call> calls_;   // a heap
  int64_t asked_ = 0;
  double now_ = 0;
};

}  // namespace starling

#endif  // CLUSTER_NETWORK_FAIR_NETWORK_H_
