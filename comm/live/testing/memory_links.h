// Links in memory. As with TCP, a link that closes looks like a death to those who watch it.
#ifndef COMM_LIVE_TESTING_MEMORY_LINKS_H_
#define COMM_LIVE_TESTING_MEMORY_LINKS_H_

#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "comm/live/link.h"
#include "comm/live/testing/courier.h"
#include "comm/live/testing/life.h"

namespace starling {

// Thread-safe. It must outlive its links and the courier.
class MemoryNetwork {
 public:
  // With `loses_mail`, what a link has sent does not arrive once that link is closed.
  explicit MemoryNetwork(bool loses_mail) : loses_mail_(loses_mail) {}

  std::unique_ptr<Links> Attach(const std::string& address, int process, int processes,
                                ProcessLife* life, Courier* courier);

  // Ends the life of the process at `address`, and closes its port.
  void Kill(const std::string& address);

  // Process `from` loses its connection to `to`, and gets no new one until all is healed.
  void Block(int from, int to);
  void Heal();

  // Tells those who watch the process at `address` that its heartbeats are missing.
  void Silence(const std::string& address);

 private:
  class Port;
  class Socket;
  struct Line;
  struct Host {
    int process = 0;
    ProcessLife* life = nullptr;
    std::shared_ptr<Line> line;  // of its latest link
  };

  // These are called with the mutex held.
  static void Cut(Line* line);
  static void TellLoss(const std::shared_ptr<Line>& lost, const std::shared_ptr<Line>& watcher);

  const bool loses_mail_;
  std::mutex mutex_;
  std::map<std::string, Host> hosts_;
  std::set<std::pair<int, int>> blocked_;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_MEMORY_LINKS_H_
