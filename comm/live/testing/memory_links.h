// In-memory links for tests. As with TCP, a link that closes looks like a crash to its peers.
#ifndef COMM_LIVE_TESTING_MEMORY_LINKS_H_
#define COMM_LIVE_TESTING_MEMORY_LINKS_H_

#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "comm/live/link.h"
#include "comm/live/testing/delivery_queue.h"
#include "comm/live/testing/process_liveness.h"

namespace starling {

// A simulated network with injectable crashes and partitions. It is thread-safe, and must outlive
// its links and the delivery queue.
class MemoryNetwork {
 public:
  // With `drops_in_flight`, what a link has sent does not arrive once that link is closed.
  explicit MemoryNetwork(bool drops_in_flight) : drops_in_flight_(drops_in_flight) {}

  std::unique_ptr<LinkFactory> Attach(const std::string& address, int process, int processes,
                                      ProcessLiveness* liveness, DeliveryQueue* queue);

  // Crashes the process at `address`, and closes its port.
  void Kill(const std::string& address);

  // Process `from` loses its connection to `to`, and gets no new one until all is healed.
  void Block(int from, int to);
  void Heal();

  // Tells those who watch the process at `address` that its heartbeats are missing.
  void DropHeartbeats(const std::string& address);

 private:
  class Port;
  class Socket;
  struct Endpoint;
  // A process that is attached to the network.
  struct Host {
    int process = 0;
    ProcessLiveness* liveness = nullptr;
    std::shared_ptr<Endpoint> endpoint;  // of its latest link
  };

  // These are called with the mutex held.
  static void Disconnect(Endpoint* endpoint);
  static void NotifyDisconnect(const std::shared_ptr<Endpoint>& lost,
                               const std::shared_ptr<Endpoint>& watcher);

  const bool drops_in_flight_;
  std::mutex mutex_;
  std::map<std::string, Host> hosts_;
  std::set<std::pair<int, int>> blocked_;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_MEMORY_LINKS_H_
