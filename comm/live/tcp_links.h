// The TCP implementation of links, with encryption and one port per process.
#ifndef COMM_LIVE_TCP_LINKS_H_
#define COMM_LIVE_TCP_LINKS_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/live/link.h"
#include "comm/processes/network.h"

namespace starling {

// The address, security settings and heartbeat timeout of a process's TCP links.
struct TcpLinkOptions {
  int process = 0;
  int processes = 1;
  // The address at which the others reach this process. The host may be several addresses with
  // commas between them, and with port 0 the system picks one.
  SiteAddress address;
  Network network;       // with the secret; its sites are not used
  bool encrypts = true;  // If false, the secret only authenticates peers.

  // A process that answers no heartbeat for so long is lost.
  absl::Duration heartbeat = kSiteSilence;

  // If not empty, the destination of a Tunnel that the links own. The address then has no meaning
  // but for its host, which must be unique to the site.
  std::string relay{};
};

// Returns FAILED_PRECONDITION if the port cannot be had.
absl::StatusOr<std::unique_ptr<LinkFactory>> OpenTcpLinks(TcpLinkOptions options);

}  // namespace starling

#endif  // COMM_LIVE_TCP_LINKS_H_
