#include "experiments/sites/site.h"

#include <algorithm>
#include <cstdlib>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/sites/site.pb.h"

namespace starling {
namespace {

// A host goes into paths, certificates and YAML unquoted.
bool IsHost(const std::string& host) {
  constexpr size_t kLongestName = 253;
  const auto fits = [](char c) { return absl::ascii_isalnum(c) || c == '.' || c == '-'; };
  return !host.empty() && host.size() <= kLongestName && absl::ascii_isalnum(host[0]) &&
         std::all_of(host.begin(), host.end(), fits) && host != "0.0.0.0";
}

// A folder comes from another lab, and ssh may put parts of this into a ProxyCommand.
bool IsSshDestination(absl::string_view text) {
  const absl::string_view signs = absl::ConsumePrefix(&text, "ssh://") ? "._-@:" : "._-@";
  const auto fits = [&](char c) { return absl::ascii_isalnum(c) || absl::StrContains(signs, c); };
  const auto is_name = [](absl::string_view part) {
    return !part.empty() && (absl::ascii_isalnum(part[0]) || part[0] == '_');
  };
  return text.size() < 512 && std::all_of(text.begin(), text.end(), fits) && is_name(text) &&
         is_name(text.substr(text.rfind('@') + 1));
}

absl::StatusOr<SiteFolder> Read(const std::string& folder) {
  SiteFolder site;
  site.folder = folder;
  SiteConfig config;
  RETURN_IF_ERROR(LoadText(site.File(kSiteFile), &config));
  site.worker = config.worker();
  site.store_members = config.store_members();
  site.names_store = !config.store().empty();
  if (site.names_store) site.store = config.store();
  site.relay = config.relay();
  site.added = config.added();
  for (const SiteConfig::Address& address : config.site()) {
    site.network.sites.push_back({address.host(), address.port()});
  }
  site.network.silence = kSiteSilence;
  if (!config.listen_host().empty()) site.network.listen_host = config.listen_host();
  ASSIGN_OR_RETURN(site.network.secret, ReadFile(site.File(kSecretFile)));
  absl::StripAsciiWhitespace(&site.network.secret);
  RETURN_IF_ERROR(WithContext(CheckSite(site), folder));
  return site;
}

}  // namespace

std::string SiteFolder::File(absl::string_view name) const {
  return absl::StrCat(folder, "/", name);
}

std::string SiteFolder::NameOf(int site) const {
  const SiteAddress& own = network.sites[site];
  for (const SiteAddress& other : network.sites) {
    if (other.host == own.host && other.port != own.port)
      return absl::StrCat(own.host, ":", own.port);
  }
  return own.host;
}

SiteAddress SiteFolder::StoreAddress(int member) const {
  SiteAddress address = network.sites[member];
  address.port += kStoreClientPort;
  if (member == worker) {
    // Behind a router a site may be unable to reach its own public address.
    address.host = network.listen_host == "0.0.0.0" ? "127.0.0.1" : network.listen_host;
  }
  return address;
}

absl::Status CheckSite(const SiteFolder& site) {
  constexpr int kLastFirstPort = 65536 - kAllSitePorts;
  const auto invalid = [](const auto&... what) {
    return absl::InvalidArgumentError(absl::StrCat(what...));
  };
  if (site.sites() < 2)
    return invalid("a run needs at least 2 sites, and there are ", site.sites());
  for (int i = 0; i < site.sites(); ++i) {
    const SiteAddress& address = site.network.sites[i];
    if (!IsHost(address.host)) {
      return invalid("\"", address.host, "\" is neither a host name nor an IPv4 address");
    }
    if (address.port < 1 || address.port > kLastFirstPort) {
      return invalid("the first port of site ", i, " is ", address.port, "; it must be from 1 to ",
                     kLastFirstPort);
    }
    for (int j = 0; j < i; ++j) {
      const SiteAddress& other = site.network.sites[j];
      if (other.host == address.host && site.has_relay()) {
        return invalid("sites ", j, " and ", i, " are both called ", address.host);
      }
      if (other.host == address.host && std::abs(other.port - address.port) < kAllSitePorts) {
        return invalid("sites ", j, " and ", i, " share ports of ", address.host, "; each needs ",
                       kAllSitePorts, " of its own");
      }
    }
  }
  if (site.worker < 0 || site.worker >= site.sites()) {
    return invalid("worker is ", site.worker, "; it must be from 0 to ", site.sites() - 1);
  }
  if (site.store_members < 1 || site.store_members > site.sites()) {
    return invalid("store_members is ", site.store_members, "; it must be from 1 to ",
                   site.sites());
  }
  if (site.has_relay() && !IsSshDestination(site.relay)) {
    return invalid("the relay is \"", absl::CHexEscape(site.relay),
                   "\"; it must be USER@HOST, ssh://USER@HOST:PORT or a Host of ~/.ssh/config");
  }
  if (site.has_relay_store() && !site.has_relay()) {
    return invalid("the store is \"relay\", and these sites have none; name it with --relay");
  }
  if (site.has_relay() && !site.has_relay_store() && site.store != kEmbeddedStore) {
    return invalid("the store is \"", absl::CHexEscape(site.store),
                   "\"; with a relay it must be relay or embedded");
  }
  if (site.has_shared_store() &&
      (!absl::StartsWith(site.store, "/") || absl::StrContains(site.store, '\0'))) {
    return invalid("the store is \"", absl::CHexEscape(site.store),
                   "\"; it must be etcd, embedded, or a shared directory such as /mnt/shared");
  }
  return CheckNetwork(site.network);
}

absl::StatusOr<SiteFolder> ReadSite(const std::string& folder) {
  auto site = Read(folder);
  if (site.ok()) return site;
  return absl::InvalidArgumentError(absl::StrCat(
      site.status().message(),
      absl::IsNotFound(site.status()) ? "; `starling sites` writes a folder for each site" : ""));
}

}  // namespace starling
