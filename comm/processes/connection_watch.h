// What the kernel's counters tell about a TCP connection: whether the other machine lives, and
// whether a transfer advances. Unlike heartbeats, they need no process to answer and do not queue
// behind a large message.
#ifndef COMM_PROCESSES_CONNECTION_WATCH_H_
#define COMM_PROCESSES_CONNECTION_WATCH_H_

#include <chrono>
#include <cstdint>

#include "absl/time/time.h"

namespace starling {

// Returns how many TCP connections fill a link of some Gbit/s with this round trip. Each carries
// one window per round trip, and Linux lets that grow to about 3 MB.
int StreamsFor(absl::Duration round_trip);

class ConnectionWatch {
 public:
  static constexpr std::chrono::milliseconds kInterval{250};  // between two calls of Look

  struct News {
    // Since the last packet. Keepalive (sockets.h) makes a healthy peer send some at all times.
    absl::Duration quiet;
    bool sends = false;             // a part of a backlog has been acknowledged since the last call
    bool receives = false;          // data have arrived since then
    absl::Duration round_trip{};    // the shortest so far, or 0
    bool receives_payload = false;  // more than heartbeats account for
  };

  // `descriptor` is not owned. There is no news of one that is no TCP socket.
  explicit ConnectionWatch(int descriptor = -1) : descriptor_(descriptor) {}

  News Look();

 private:
  int descriptor_;
  uint32_t packets_ = 0;
  uint64_t acknowledged_ = 0, received_ = 0;
  bool had_backlog_ = false;
  std::chrono::steady_clock::time_point heard_ = std::chrono::steady_clock::now();
};

}  // namespace starling

#endif  // COMM_PROCESSES_CONNECTION_WATCH_H_
