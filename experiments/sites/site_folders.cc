#include "experiments/sites/site_folders.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "comm/processes/names.h"
#include "core/files/file_io.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "experiments/sites/etcd/certificates.h"
#include "experiments/sites/etcd/etcd_member.h"

namespace starling {
namespace {

constexpr int kMostStoreMembers = 7;  // etcd's advice: more only slow writes down

absl::StatusOr<SiteAddress> ParseAddress(const std::string& text) {
  const size_t colon = text.find(':');
  SiteAddress address{text.substr(0, colon), kDefaultSitePort};
  if (colon == std::string::npos || absl::SimpleAtoi(text.substr(colon + 1), &address.port)) {
    return address;
  }
  return absl::InvalidArgumentError(
      absl::StrCat("\"", text, "\" is not HOST or HOST:PORT, with a name or an IPv4 address"));
}

bool IsThisMachine(const SiteAddress& address) {
  return address.host == "localhost" || IsLoopback(address.host);
}

std::string SiteText(const SiteFolder& site) {
  std::string text = absl::StrCat("worker: ", site.worker, "\n");
  for (const SiteAddress& address : site.network.sites) {
    absl::StrAppend(&text, "site { host: \"", address.host, "\" port: ", address.port, " }\n");
  }
  absl::StrAppend(&text, "store_members: ", site.store_members, "\nlisten_host: \"",
                  site.network.listen_host, "\"\n");
  absl::StrAppend(&text, "store: \"", absl::Utf8SafeCEscape(site.store), "\"\n");
  if (site.has_relay()) absl::StrAppend(&text, "relay: \"", site.relay, "\"\n");
  return site.added ? text + "added: true\n" : text;
}

absl::Status WriteFolder(const SiteFolder& site, const std::string& authority,
                         const Certificates::Signed& own, const std::string& cluster_token) {
  if (mkdir(site.folder.c_str(), S_IRWXU) != 0) return FileError(errno, "make", site.folder);
  std::vector<std::pair<const char*, std::string>> files = {
      {kSecretFile, site.network.secret + "\n"},
      {kAuthorityFile, authority},
      {kCertificateFile, own.certificate},
      {kKeyFile, own.key}};
  if (site.worker < site.store_members) {
    files.emplace_back(kEtcdConfigFile, EtcdConfig(site, cluster_token));
  }
  files.emplace_back(kSiteFile, SiteText(site));  // Last, since it makes the folder a site's.
  for (const auto& [name, contents] : files) {
    const std::string path = site.File(name);
    RETURN_IF_ERROR(WriteFileAtomically(path, contents));
    if (chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) return FileError(errno, "protect", path);
  }
  return absl::OkStatus();
}

// Returns a folder for each of `addresses`, whose ranks follow the sites of `common`.
absl::StatusOr<std::vector<SiteFolder>> PlanFolders(const std::string& parent,
                                                    const std::vector<std::string>& addresses,
                                                    SiteFolder common) {
  const int first = common.sites();
  for (const std::string& text : addresses) {
    if (common.has_relay() && text.find(':') != std::string::npos) {
      return absl::InvalidArgumentError(
          absl::StrCat("\"", text, "\": with a relay, a site has a name and no port"));
    }
    ASSIGN_OR_RETURN(common.network.sites.emplace_back(), ParseAddress(text));
  }
  RETURN_IF_ERROR(CheckSite(common));
  const auto& all = common.network.sites;
  const auto local = std::count_if(all.begin(), all.end(), IsThisMachine);
  if (!common.has_relay() && local > 0 && local < common.sites()) {
    return absl::InvalidArgumentError(
        "other machines cannot reach a loopback address; name each site as the others know it");
  }
  std::vector<SiteFolder> sites;
  std::error_code error;
  for (int worker = first; worker < common.sites(); ++worker) {
    SiteFolder& site = sites.emplace_back(common);
    site.worker = worker;
    site.folder =
        absl::StrCat(parent, "/", absl::StrReplaceAll(addresses[worker - first], {{":", "_"}}));
    const std::string& host = all[worker].host;
    site.network.listen_host = local == 0 ? "0.0.0.0" : host == "localhost" ? "127.0.0.1" : host;
    if (std::filesystem::exists(site.folder, error)) {
      return absl::FailedPreconditionError(absl::StrCat(
          site.folder, " exists, and keys are never overwritten; name another place with --out"));
    }
  }
  return sites;
}

// Returns the folders in `parent` by rank. A damaged one is an error, as it may hold the last rank.
absl::StatusOr<std::vector<SiteFolder>> ReadFoldersIn(const std::string& parent) {
  std::vector<SiteFolder> sites;
  std::error_code error, absent;
  for (std::filesystem::directory_iterator entry(parent, error), end; !error && entry != end;
       entry.increment(error)) {
    if (!std::filesystem::exists(entry->path() / kSiteFile, absent)) continue;
    ASSIGN_OR_RETURN(sites.emplace_back(), ReadSite(entry->path()));
  }
  if (error || sites.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat(parent, " has no folder of a site", error ? " (" + error.message() + ")" : "",
                     "; --out must name where `starling sites` wrote them, or their backup"));
  }
  std::sort(sites.begin(), sites.end(), [](const SiteFolder& a, const SiteFolder& b) {
    return std::tie(a.worker, a.folder) < std::tie(b.worker, b.folder);
  });
  for (const SiteFolder& site : sites) {
    if (site.network.secret == sites[0].network.secret) continue;
    return absl::FailedPreconditionError(
        absl::StrCat(sites[0].folder, " and ", site.folder,
                     " belong to different runs; move those of the other run away"));
  }
  return sites;
}

absl::StatusOr<std::vector<SiteFolder>> AddLocked(const std::string& parent,
                                                  const std::vector<std::string>& addresses) {
  ASSIGN_OR_RETURN(const std::vector<SiteFolder> known, ReadFoldersIn(parent));
  SiteFolder common = *std::max_element(
      known.begin(), known.end(),
      [](const SiteFolder& a, const SiteFolder& b) { return a.sites() < b.sites(); });
  common.added = true;
  ASSIGN_OR_RETURN(std::vector<SiteFolder> sites, PlanFolders(parent, addresses, common));
  Certificates::Signed client;
  ASSIGN_OR_RETURN(const std::string authority, ReadFile(known[0].File(kAuthorityFile)));
  ASSIGN_OR_RETURN(client.certificate, ReadFile(known[0].File(kCertificateFile)));
  ASSIGN_OR_RETURN(client.key, ReadFile(known[0].File(kKeyFile)));
  for (const SiteFolder& site : sites) RETURN_IF_ERROR(WriteFolder(site, authority, client, ""));
  return sites;
}

}  // namespace

absl::StatusOr<std::vector<SiteFolder>> WriteSiteFolders(const std::string& parent,
                                                         const std::vector<std::string>& addresses,
                                                         const std::string& store,
                                                         const std::string& relay) {
  SiteFolder common;
  common.store = store;
  common.relay = relay;
  common.store_members = std::min(static_cast<int>(addresses.size()), kMostStoreMembers);
  ASSIGN_OR_RETURN(common.network.secret, NewSecret());
  ASSIGN_OR_RETURN(std::vector<SiteFolder> sites, PlanFolders(parent, addresses, common));
  std::vector<std::string> hosts;
  for (const SiteAddress& address : sites[0].network.sites) hosts.push_back(address.host);
  ASSIGN_OR_RETURN(const Certificates certificates, MakeCertificates(hosts));
  ASSIGN_OR_RETURN(const std::string cluster_token, RandomWord());
  std::error_code error;
  std::filesystem::create_directories(parent, error);
  if (error) return FileError(error.value(), "make", parent);
  for (const SiteFolder& site : sites) {
    RETURN_IF_ERROR(
        WriteFolder(site, certificates.authority, certificates.hosts[site.worker], cluster_token));
  }
  return sites;
}

absl::StatusOr<std::vector<SiteFolder>> AddSiteFolders(const std::string& parent,
                                                       const std::vector<std::string>& addresses) {
  RETURN_IF_ERROR(ReadFoldersIn(parent).status());  // before a lock file is left there
  // Two commands at once would give the same rank away.
  ASSIGN_OR_RETURN(const auto lock, FileLock::Try(parent + "/.add.lock"));
  if (lock == nullptr) {
    return absl::FailedPreconditionError(
        absl::StrCat("another `starling sites --add` is writing to ", parent, "; try again"));
  }
  return AddLocked(parent, addresses);
}

}  // namespace starling
