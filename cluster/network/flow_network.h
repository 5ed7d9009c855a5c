// A network as flows of bytes that share cards. Backend "sim" has one in SimGrid, and predictions
// of pipelines have one that needs no library (fair_network.h).
#ifndef CLUSTER_NETWORK_FLOW_NETWORK_H_
#define CLUSTER_NETWORK_FLOW_NETWORK_H_

#include <cstdint>
#include <functional>
#include <vector>

namespace starling {

class FlowNetwork {
 public:
  enum class Way : uint8_t {
    kInside,   // from one worker to another of its machine
    kAcross,   // from one machine to another
    kBothWays  // between two machines, as much in either direction
  };
  struct Flow {
    Way way = Way::kAcross;
    int from = 0, to = 0;  // workers for kInside, and machines otherwise
    double bytes = 0;
    double bytes_per_second = 0;  // the flow's own limit
  };
  // Flows that start together.
  struct Job {
    std::vector<Flow> flows;
    double seconds = 0;   // the time between the end of the flows and that of the job
    double distance = 0;  // seconds after the job in which bytes are on their way (channels.h)
    std::function<void()> done;  // called at the end, possibly before Start returns
  };

  virtual ~FlowNetwork() = default;

  virtual void Start(Job job) = 0;

  // Calls `done` after so many seconds, possibly at once if there are none.
  virtual void Later(double seconds, std::function<void()> done) = 0;

  virtual double now() const = 0;  // in seconds
};

inline double BytesPerSecond(double gbps) { return gbps * 1e9 / 8; }

}  // namespace starling

#endif  // CLUSTER_NETWORK_FLOW_NETWORK_H_
