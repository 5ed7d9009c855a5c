// In gossip, a site that waits for a late neighbour makes its other neighbours wait in turn. It
// tells them so, or they might name it in place of the one that is late.
#ifndef COMM_LIVE_EXCUSES_H_
#define COMM_LIVE_EXCUSES_H_

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "comm/live/link.h"

namespace starling {

// One thread uses it, and destroys it only once the link is closed.
class Excuses {
 public:
  Excuses(std::shared_ptr<LiveLink> link, std::vector<int> peers)
      : link_(std::move(link)), peers_(std::move(peers)) {}

  void Make();  // to all peers

  // Returns whether `peer` has made one since the last call.
  bool Take(int peer);

 private:
  struct Inbox {
    int64_t taken = 0;
    std::unique_ptr<Work> next;
  };

  const std::shared_ptr<LiveLink> link_;
  const std::vector<int> peers_;
  int64_t made_ = 0;
  std::vector<std::unique_ptr<Work>> sending_;
  std::map<int, Inbox> inboxes_;
};

}  // namespace starling

#endif  // COMM_LIVE_EXCUSES_H_
