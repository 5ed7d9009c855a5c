// Finds out what listens at a port of another site.
#ifndef COMM_PROCESSES_KNOCK_H_
#define COMM_PROCESSES_KNOCK_H_

#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "comm/processes/network.h"

namespace starling {

enum class PortState {
  kOurs,          // a process with the same secret
  kOtherKeys,     // a process with another secret
  kOtherProgram,  // something that does not speak CURVE
  kHangsUp,       // something that accepts, and closes without a word
  kClosed,        // the machine refuses the connection
  kNoAnswer,      // a firewall drops the packets, or the machine is down
  kUnknownHost,
};

// Tries a handshake with `secret`, and sends no message. Each of up to five connections may take
// `patience`. Returns kNoAnswer soon after `*stop`, if given, becomes true.
PortState Knock(const std::string& host, int port, const std::string& secret,
                absl::Duration patience, const std::atomic<bool>* stop = nullptr);

// Dials all ports at once, and returns for each whether it has accepted while `goes_on` allowed. A
// port counts as open if this process lacks a descriptor to try it.
std::vector<bool> ConnectToAll(const std::vector<SiteAddress>& ports,
                               const std::function<bool()>& goes_on);

}  // namespace starling

#endif  // COMM_PROCESSES_KNOCK_H_
