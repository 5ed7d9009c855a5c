#include "experiments/sites/etcd/etcd_member.h"

#include <atomic>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/substitute.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/founding.h"
#include "experiments/sites/repeater.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

constexpr char kJoinConfigFile[] = "etcd-join.yaml";
constexpr char kNew[] = "initial-cluster-state: new",
               kExisting[] = "initial-cluster-state: existing";

// etcd changes its members only after all have been connected for five seconds.
constexpr absl::Duration kPatience = absl::Seconds(60);

constexpr char kConfig[] =
    R"(# `starling train` and `starling store` start etcd with this file, in this folder.
name: site$0
data-dir: etcd-data
listen-client-urls: $1
listen-peer-urls: $2
advertise-client-urls: $3
initial-advertise-peer-urls: $4
initial-cluster: $5
initial-cluster-token: starling-$6
$7
client-transport-security:
$8
peer-transport-security:
$8
enable-grpc-gateway: true
enable-v2: false
# For round trips of several hundred milliseconds. A member that was cut off forces no election.
heartbeat-interval: 200
election-timeout: 2000
pre-vote: true
# Only current values are read.
auto-compaction-mode: revision
auto-compaction-retention: "10"
# A member that lags gets one snapshot instead of the log. The leader repeats up to 1 MB of log at
# every heartbeat until the first copy has arrived, and the copies block a slow link.
snapshot-count: 10
# One setting, as etcd 3.4 and its latest versions spell it. Unknown keys are ignored.
SnapshotCatchUpEntries: 10
snapshot-catchup-entries: 10
max-request-bytes: 10485760
logger: zap
log-level: error
)";

constexpr char kSecurity[] = R"(  cert-file: site.pem
  key-file: site.key
  trusted-ca-file: ca.pem
  client-cert-auth: true)";

std::string Url(const SiteAddress& address, int offset) {
  return absl::StrCat("https://", address.host, ":", address.port + offset);
}

struct Member {
  std::string id;
  bool has_run = false;
};

// Returns the cluster's entry for the member at `peer_url`.
absl::StatusOr<std::optional<Member>> FindMember(EtcdClient* others, const std::string& peer_url,
                                                 absl::Duration patience) {
  ASSIGN_OR_RETURN(const Json list,
                   others->Call("/v3/cluster/member/list", Json::object(), patience));
  try {
    for (const Json& member : list.at("members")) {
      if (member.at("peerURLs").at(0) != peer_url) continue;
      return Member{member.at("ID").get<std::string>(), member.contains("clientURLs")};
    }
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat("etcd's list of members: ", error.what()));
  }
  return std::nullopt;
}

// Looks again after each change, since its answer may be lost and the list may lag.
absl::Status Replace(EtcdClient* others, const std::string& peer_url) {
  absl::Status last = absl::UnavailableError("etcd's list of members does not change");
  for (const absl::Time end = absl::Now() + kPatience; absl::Now() < end;) {
    ASSIGN_OR_RETURN(const std::optional<Member> member, FindMember(others, peer_url, kPatience));
    if (member && !member->has_run) return absl::OkStatus();
    Json request;
    if (member) {
      request["ID"] = member->id;
    } else {
      request["peerURLs"][0] = peer_url;
    }
    const auto changed =
        others->Call(member ? "/v3/cluster/member/remove" : "/v3/cluster/member/add", request,
                     absl::ZeroDuration());
    if (changed.ok()) continue;
    last = changed.status();
    absl::SleepFor(absl::Milliseconds(500));
  }
  return last;
}

// A member lists the others from its own copy, however stale. Reading a key takes a quorum.
absl::Status AskQuorum(EtcdClient* others, absl::Duration patience) {
  return others->Call("/v3/kv/range", {{"key", "AA=="}}, patience).status();
}

// Returns true if this member may bootstrap the cluster, and false if the others have a quorum.
absl::StatusOr<bool> AwaitFoundersOrQuorum(const SiteFolder& site,
                                           const std::function<bool()>& is_needed) {
  ASSIGN_OR_RETURN(const auto others, EtcdClient::Open(site, EtcdClient::Members::kOthers));
  // A refusal, as for the keys of other sites, also ends the wait. The next call reports it.
  std::atomic<bool> answered{false};
  const Repeater asker([&answered, client = others.get()] {
    if (!absl::IsUnavailable(AskQuorum(client, absl::ZeroDuration()))) answered = true;
    return absl::Milliseconds(200);
  });
  bool needed = true;
  absl::Time tells = absl::Now() + absl::Seconds(10);
  absl::StatusOr<bool> bootstraps = AwaitFounders(site, [&] {
    if (absl::Now() > tells) {
      tells = absl::InfiniteFuture();
      std::fprintf(stderr,
                   "site %d has no data of etcd, and waits until most sites have started for the "
                   "first time, or until the other members have a quorum and admit it; if most "
                   "have lost their data, make new folders with `starling sites`\n",
                   site.worker);
    }
    needed = !is_needed || is_needed();
    return answered || !needed;
  });
  others->Cancel();
  if (!needed) return absl::CancelledError("no site needs this member any more");
  return bootstraps;
}

// Earlier data that were set aside stay, since nobody knows which of them will be wanted.
absl::Status SetMemberDataAside(const std::string& data) {
  std::error_code error;
  if (!fs::exists(data, error) || fs::is_empty(data, error)) return absl::OkStatus();
  std::string aside = data + ".old";
  for (int number = 2; fs::exists(aside, error); ++number) {
    aside = absl::StrCat(data, ".old", number);
  }
  fs::rename(data, aside, error);
  if (error) return FileError(error.value(), "set aside", data);
  std::fprintf(stderr, "etcd's earlier data are kept in %s\n", aside.c_str());
  return absl::OkStatus();
}

}  // namespace

std::string EtcdConfig(const SiteFolder& site, const std::string& cluster_token) {
  std::vector<std::string> cluster;
  cluster.reserve(site.store_members);
  for (int i = 0; i < site.store_members; ++i) {
    cluster.push_back(absl::StrCat("site", i, "=", Url(site.network.sites[i], kStorePeerPort)));
  }
  const SiteAddress& own = site.network.sites[site.worker];
  const SiteAddress local{site.network.listen_host, own.port};
  return absl::Substitute(kConfig, site.worker, Url(local, kStoreClientPort),
                          Url(local, kStorePeerPort), Url(own, kStoreClientPort),
                          Url(own, kStorePeerPort), absl::StrJoin(cluster, ","), cluster_token,
                          kNew, kSecurity);
}

// etcd bootstraps unless it finds a file of its write-ahead log, so an empty folder is no data.
bool HasRaftLog(const SiteFolder& site) {
  std::error_code error;
  for (fs::directory_iterator entry(site.File(kEtcdDataFolder) + "/member/wal", error), end;
       !error && entry != end; entry.increment(error)) {
    if (entry->path().extension() == ".wal") return true;
  }
  return false;
}

absl::StatusOr<MemberStart> PrepareMember(const SiteFolder& site, bool replace,
                                          const std::function<bool()>& is_needed) {
  if (site.worker >= site.store_members) {
    return absl::InvalidArgumentError(absl::StrCat(
        "site ", site.worker, " needs no etcd: the first ", site.store_members, " sites run it"));
  }
  ASSIGN_OR_RETURN(const std::string config, ReadFile(site.File(kEtcdConfigFile)));
  const std::string data = site.File(kEtcdDataFolder);
  std::error_code error;
  if (!replace && HasRaftLog(site)) return MemberStart{kEtcdConfigFile};
  // Folders in which no note was made may still show that their member has run.
  if (fs::exists(site.File(kJoinConfigFile), error) || fs::exists(data + ".old", error)) {
    RETURN_IF_ERROR(NoteClusterHasRun(site));
  }
  if (!replace) {
    ASSIGN_OR_RETURN(const bool bootstraps, AwaitFoundersOrQuorum(site, is_needed));
    if (bootstraps) {
      if (ClusterHasRun(site)) RETURN_IF_ERROR(SetMemberDataAside(data));
      return MemberStart{kEtcdConfigFile};
    }
  }
  ASSIGN_OR_RETURN(const auto others, EtcdClient::Open(site, EtcdClient::Members::kOthers));
  const std::string peer_url = Url(site.network.sites[site.worker], kStorePeerPort);
  // The client stays with the member that has answered, whose list is then up to date.
  RETURN_IF_ERROR(AskQuorum(others.get(), absl::Seconds(20)));
  ASSIGN_OR_RETURN(const auto member, FindMember(others.get(), peer_url, absl::Seconds(20)));
  MemberStart start{kJoinConfigFile, !member || member->has_run};
  if (start.replaced) {
    RETURN_IF_ERROR(WithContext(Replace(others.get(), peer_url), "cannot replace this member"));
  }
  RETURN_IF_ERROR(SetMemberDataAside(data));
  RETURN_IF_ERROR(WriteFileAtomically(site.File(kJoinConfigFile),
                                      absl::StrReplaceAll(config, {{kNew, kExisting}})));
  return start;
}

}  // namespace starling
