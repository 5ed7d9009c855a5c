#include "comm/processes/network.h"

#include <cstdint>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "zmq.h"

namespace starling {
namespace {

constexpr size_t kEncodedKeySize = 40, kKeyBytes = 32;
constexpr int kLastPort = 65535;

}  // namespace

absl::StatusOr<std::string> NewSecret() {
  char public_key[kEncodedKeySize + 1], secret_key[kEncodedKeySize + 1];
  if (zmq_curve_keypair(public_key, secret_key) != 0) {
    return absl::UnimplementedError("this ZeroMQ was built without its CURVE mechanism");
  }
  return std::string(secret_key);
}

absl::Status CheckNetwork(const Network& network) {
  if (network.secret.empty() && network.sites.empty()) return absl::OkStatus();
  uint8_t key[kKeyBytes];
  if (network.secret.size() != kEncodedKeySize || network.secret.find('\0') != std::string::npos ||
      zmq_z85_decode(key, network.secret.c_str()) == nullptr) {
    return absl::InvalidArgumentError("the secret is not a CURVE key of 40 characters");
  }
  for (size_t i = 0; i < network.sites.size(); ++i) {
    const SiteAddress& site = network.sites[i];
    if (site.host.empty()) {
      return absl::InvalidArgumentError(absl::StrCat("site ", i, " has no host"));
    }
    if (site.port < 1 || site.port > kLastPort - kSitePorts + 1) {
      return absl::InvalidArgumentError(absl::StrCat("the first port of site ", i, " is ",
                                                     site.port, "; it must be from 1 to ",
                                                     kLastPort - kSitePorts + 1));
    }
    for (size_t j = 0; j < i; ++j) {
      const SiteAddress& other = network.sites[j];
      if (other.host != site.host || std::abs(other.port - site.port) >= kSitePorts) continue;
      return absl::InvalidArgumentError(absl::StrCat("sites ", j, " and ", i, " share ports of ",
                                                     site.host, "; each needs ", kSitePorts,
                                                     " of its own"));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
