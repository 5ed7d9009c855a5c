// Makes the certificates with which the members and clients of etcd recognize each other.
#ifndef EXPERIMENTS_SITES_ETCD_CERTIFICATES_H_
#define EXPERIMENTS_SITES_ETCD_CERTIFICATES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace starling {

// All in PEM. The authority's key is discarded, so no further certificate can be signed.
struct Certificates {
  struct Signed {
    std::string certificate, key;
  };
  std::string authority;
  std::vector<Signed> hosts;
};

// Each is for server and client, for its host and 127.0.0.1, with a P-256 key, for twenty years.
absl::StatusOr<Certificates> MakeCertificates(const std::vector<std::string>& hosts);

// Returns FAILED_PRECONDITION if this machine's clock is outside the validity of a certificate, and
// INVALID_ARGUMENT if `file` holds none.
absl::Status CheckClockAgainst(const std::string& file);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_CERTIFICATES_H_
