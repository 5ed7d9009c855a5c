// How the processes of a run use the network. On a cluster they listen at ports that the system
// picks, and send bulk data in clear. Sites have fixed ports, and encrypt all traffic with ZeroMQ's
// CURVE.
#ifndef COMM_PROCESSES_NETWORK_H_
#define COMM_PROCESSES_NETWORK_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace starling {

// A site listens at kSitePorts consecutive ports. These are their offsets from the first.
inline constexpr int kMeetingPort = 0, kControlPort = 1, kDataPort = 2, kSitePorts = 3;

// Where the others reach a site.
struct SiteAddress {
  std::string host;  // a name or an IPv4 address
  int port = 0;      // the first
};

// Defaults of `backend.config.silence_seconds`. A false alarm ends a run with fixed members, and
// costs others only a change of members.
inline constexpr absl::Duration kDefaultSilence = absl::Seconds(60);
inline constexpr absl::Duration kElasticSilence = absl::Seconds(4);
inline constexpr absl::Duration kSiteSilence = absl::Seconds(30);

struct Network {
  // A machine from which no packet has come for so long is down. Its kernel answers even while the
  // process is busy or stopped.
  absl::Duration silence = kElasticSilence;

  // From NewSecret, and equal at all sites. If empty, bulk data is not encrypted.
  std::string secret{};

  // By worker; empty on a cluster. Sites need a secret.
  std::vector<SiteAddress> sites{};

  // Where a site listens. Behind a router that forwards its ports, it lacks the address in `sites`.
  std::string listen_host = "0.0.0.0";
};

// Returns a new secret: a CURVE secret key as 40 characters of Z85.
absl::StatusOr<std::string> NewSecret();

// Returns INVALID_ARGUMENT if the secret is malformed, a port is out of range, two sites share a
// port, or there are sites without a secret.
absl::Status CheckNetwork(const Network& network);

}  // namespace starling

#endif  // COMM_PROCESSES_NETWORK_H_
