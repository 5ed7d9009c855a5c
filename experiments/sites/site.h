// A site is a machine that shares neither a disk nor a launcher with the others. Its folder, which
// `starling sites` writes, holds:
//
//   site.textproto                 its rank and all addresses (site.proto)
//   secret                         the CURVE key, equal at all sites
//   ca.pem, site.pem, site.key     certificates for etcd
//   etcd.yaml                      the config of its etcd member, which keeps its data in
//   etcd-data/
//   store-data                     the keys of the embedded store, at site 0
//   *.log, *.lock                  see member_starter.h and member_process.h
#ifndef EXPERIMENTS_SITES_SITE_H_
#define EXPERIMENTS_SITES_SITE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "comm/processes/network.h"

namespace starling {

// Offsets of etcd's ports from a site's first one, and how many ports a site has in all. The
// embedded store has site 0's client port, and the processes of a loop have the ports after these.
inline constexpr int kStoreClientPort = kSitePorts, kStorePeerPort = kSitePorts + 1;
inline constexpr int kAllSitePorts = kSitePorts + 2;

inline constexpr char kSiteFile[] = "site.textproto", kSecretFile[] = "secret";
inline constexpr char kAuthorityFile[] = "ca.pem", kCertificateFile[] = "site.pem";
inline constexpr char kKeyFile[] = "site.key", kEtcdConfigFile[] = "etcd.yaml";
inline constexpr char kEtcdDataFolder[] = "etcd-data", kEmbeddedDataFile[] = "store-data";

// Locks that are held while the site's etcd member, the embedded store, and a run with etcd last.
inline constexpr char kMemberLockFile[] = "etcd.lock", kEmbeddedLockFile[] = "store.lock";
inline constexpr char kTrainLockFile[] = "train.lock";

inline constexpr char kEtcdStore[] = "etcd", kEmbeddedStore[] = "embedded";
inline constexpr char kRelayStore[] = "relay";

struct SiteFolder {
  std::string folder;
  int worker = 0;
  Network network;                 // with the secret and all sites
  int store_members = 0;           // the first so many sites run etcd
  std::string store = kEtcdStore;  // one of the three names, or an absolute path
  bool added = false;              // after the first sites, whose folders do not name it
  bool names_store = true;         // A stored folder that names none may lack etcd.
  std::string relay{};             // as in site.proto

  int sites() const { return static_cast<int>(network.sites.size()); }
  std::string File(absl::string_view name) const;
  bool has_relay() const { return !relay.empty(); }
  bool has_relay_store() const { return store == kRelayStore; }
  bool has_shared_store() const {
    return store != kEtcdStore && store != kEmbeddedStore && !has_relay_store();
  }

  // Returns a listed site's host as the user gave it, with its port if several sites have that
  // host.
  std::string NameOf(int site) const;

  // Returns where this site reaches the client port of the store at site `member`.
  SiteAddress StoreAddress(int member) const;
};

// Returns INVALID_ARGUMENT if a host, the relay or the store is malformed, or ports are out of
// range or overlap.
absl::Status CheckSite(const SiteFolder& site);

// Reads and checks a site's folder. Every error is INVALID_ARGUMENT and names the file.
absl::StatusOr<SiteFolder> ReadSite(const std::string& folder);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_SITE_H_
