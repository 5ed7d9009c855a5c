#include "experiments/commands/inspection/site_doctor.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <future>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "cluster/cluster.pb.h"
#include "comm/processes/connection_watch.h"
#include "comm/processes/knock.h"
#include "comm/processes/link_probe.h"
#include "comm/processes/names.h"
#include "comm/relay/tunnel.h"
#include "core/config/text.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/inspection/store_doctor.h"
#include "experiments/output/columns.h"
#include "experiments/sites/site.h"

namespace starling {
namespace {

constexpr absl::Duration kKnock = absl::Seconds(5), kPause = absl::Milliseconds(200);

// So long a site stays for others that still want something from it.
constexpr absl::Duration kFarewell = absl::Seconds(5);

// Outlasts the founding of etcd, and its first election.
constexpr absl::Duration kLeastStorePatience = absl::Seconds(30);

// In the `source` of a site's measurements, this tells the others not to wait for its store.
constexpr char kSiteLacksStore[] = "no store";

void Row(const std::string& what, const std::string& found) {
  std::printf("%s", RowText(what, found, 20).c_str());
  std::fflush(stdout);
}

bool IsStarling(PortState state) {
  return state == PortState::kOurs || state == PortState::kOtherKeys;
}

// Returns what is wrong with a port, or "". At those of the store etcd may listen already.
std::string Trouble(PortState state, bool is_store) {
  switch (state) {
    case PortState::kOurs:
    case PortState::kOtherKeys:
      return "";
    case PortState::kOtherProgram:
      return is_store ? "" : "another program listens there";
    case PortState::kHangsUp:
      return is_store ? "" : "hangs up: another program, or forwarded to where nothing listens";
    case PortState::kClosed:
      return "refused: nothing listens there, or a firewall rejects it";
    case PortState::kNoAnswer:
      return "no answer: a firewall drops it, or the machine is down";
    case PortState::kUnknownHost:
      return "no name server knows the host";
  }
  return "";
}

class SiteDoctor {
 public:
  SiteDoctor(SiteFolder site, int processes)
      : site_(std::move(site)), me_(site_.worker), processes_(processes), probed_(site_.network) {}

  absl::StatusOr<int> Run(const std::string& out, absl::Duration patience) {
    std::printf("this is %s\n", Title(me_).c_str());
    WarnOfReadableSecret();
    if (site_.has_relay()) return RunAtRelay(out, patience);
    if (site_.added) return CheckFromOutside(patience);
    auto server = ProbeServer::Open(site_.network, me_, PortsOf(me_) - kSitePorts);
    is_fine_ = server.ok();
    Row("ports", server.ok() ? PortRange(me_) : std::string(server.status().message()));
    may_reach_store_ = Judge(CheckStoreLocally(site_));
    if (server.ok()) SayThatItWaits(patience);
    RETURN_IF_ERROR(FindOthers(absl::Now() + (server.ok() ? patience : absl::ZeroDuration())));
    if (!server.ok()) return 1;
    return CheckTogether(*std::move(server), out, patience);
  }

 private:
  void WarnOfReadableSecret() const {
    using std::filesystem::perms;
    const auto allows = [](const std::string& path, perms permission) {
      std::error_code error;
      return (std::filesystem::status(path, error).permissions() & permission) != perms::none &&
             !error;
    };
    if (allows(site_.folder, perms::others_exec) &&
        allows(site_.File(kSecretFile), perms::others_read)) {
      Row("folder",
          absl::StrCat("other users can read its secret; run chmod -R go= ", site_.folder));
    }
  }

  static void SayThatItWaits(absl::Duration patience) {
    if (patience <= absl::ZeroDuration()) return;
    Row("waiting", absl::StrCat("up to ", absl::FormatDuration(patience),
                                " for the other sites to run this command too"));
  }

  absl::StatusOr<int> RunAtRelay(const std::string& out, absl::Duration patience) {
    const auto name_of = [](int site) { return absl::StrCat("doctor of site ", site); };
    probed_.listen_host = kTunnelHost;
    probed_.sites.assign(site_.sites(), {kTunnelHost, 0});
    ASSIGN_OR_RETURN(auto server, ProbeServer::Open(probed_, me_, 0));
    Tunnel tunnel(site_.relay, probed_.secret, name_of(me_), server->last_port());
    const absl::Status login = tunnel.AwaitFirstTry();
    Row("relay",
        login.ok() ? site_.relay + " forwards to this site" : std::string(login.message()));
    if (!login.ok()) return 1;
    const auto dial = [&](int site) -> absl::Status {
      ASSIGN_OR_RETURN(probed_.sites[site].port, tunnel.PortTo(name_of(site)));
      ASSIGN_OR_RETURN(clients_[site], ProbeClient::Open(probed_, me_, site));
      return absl::OkStatus();
    };
    std::set<int> checked;
    if (site_.has_relay_store()) {
      RETURN_IF_ERROR(WriteAlone(patience).status());
      if (!is_fine_) return 1;
      ASSIGN_OR_RETURN(checked, SitesThatTriedRelayStore(site_));
    }
    if (!site_.added) SayThatItWaits(patience);
    const auto goes_on = [end = absl::Now() + patience] { return absl::Now() < end; };
    for (int site = 0; site < site_.sites() && !site_.added; ++site) {
      if (site == me_) continue;
      const bool is_there = tunnel.Reach(name_of(site), goes_on) || tunnel.Answers(name_of(site));
      std::printf("%s\n", Title(site).c_str());
      Row("tunnel", is_there ? "answers" : AbsenceAtRelay(checked.count(site) > 0));
      if (is_there) RETURN_IF_ERROR(dial(site));
    }
    may_reach_store_ = true;
    if (!clients_.empty()) return CheckTogether(std::move(server), out, patience);
    std::printf("from here\n");
    ClusterSpec unused;
    RETURN_IF_ERROR(dial(me_));
    RETURN_IF_ERROR(Measure(me_, &unused));
    if (site_.has_relay_store()) {
      std::printf("this site is ready; to measure the links too, run this at all sites at once\n");
      return 0;
    }
    return site_.added ? WriteAlone(patience) : 1;
  }

  std::string AbsenceAtRelay(bool has_tried_store) const {
    if (has_tried_store) return "not open now; its own check has reached this store";
    return absl::StrCat(site_.has_relay_store() ? "not checked yet; run this there at any time"
                                                : "no answer; run this there at the same time",
                        ", with a folder of the same `starling sites`, and the same machine and "
                        "account as its relay");
  }

  absl::StatusOr<int> CheckTogether(std::unique_ptr<ProbeServer> server, const std::string& out,
                                    absl::Duration patience) {
    MeasureInTurn(server.get());
    if (has_other_keys_) absl::SleepFor(kFarewell);  // so that they find it out too
    const int links = site_.sites() * (site_.sites() - 1) / 2;
    if (static_cast<int>(links_.size()) < links) {
      std::printf("no cluster file: %zu of %d links were measured\n", links_.size(), links);
      return site_.has_relay_store() && is_fine_ ? 0 : 1;
    }
    const std::string cluster = PrintText(Cluster());
    RETURN_IF_ERROR(WriteFileAtomically(out, cluster));
    std::printf("cluster file for predict and advise: %s\n", out.c_str());
    if (may_reach_store_ && !site_.names_store && site_without_store_ >= 0) {
      Note(absl::StrCat("not tried, because site ", site_without_store_, " cannot use etcd"));
      may_reach_store_ = false;
    }
    if (!may_reach_store_) return is_fine_ ? 0 : 1;
    clients_.clear();
    server.reset();              // It has the store's ports.
    absl::SleepFor(2 * kPause);  // So may the others, who learn the end a little later.
    Crc64 word;  // All sites know the measurements, and no earlier check had the same.
    word.Add(cluster);
    std::vector<int> all(site_.sites());
    std::iota(all.begin(), all.end(), 0);
    Write(absl::StrCat(absl::Hex(word.value())), all, patience);
    return is_fine_ ? 0 : 1;
  }

  int PortsOf(int site) const {
    if (processes_ > 0) return kAllSitePorts + processes_;
    return site < site_.store_members ? kAllSitePorts : kSitePorts;
  }
  static bool IsOfStore(int port) { return port >= kSitePorts && port < kAllSitePorts; }
  const SiteAddress& AddressOf(int site) const { return site_.network.sites[site]; }
  std::string NameOf(int site) const {
    if (site_.has_relay()) return AddressOf(site).host;
    return absl::StrCat(AddressOf(site).host, ":", AddressOf(site).port);
  }
  std::string Title(int site) const { return absl::StrCat("site ", site, " (", NameOf(site), ")"); }
  std::string PortRange(int site) const {
    return absl::StrCat(AddressOf(site).port, " to ", AddressOf(site).port + PortsOf(site) - 1);
  }

  static void Note(absl::string_view about_store) {
    Row("note", absl::StrCat(about_store, "; only runs with min_workers and loops need the store"));
  }

  // Sites whose folders name no store may have been set up without one.
  bool Judge(const absl::Status& store) {
    if (store.ok()) return true;
    if (site_.names_store || site_.added) {
      Row("store", std::string(store.message()));
      is_fine_ = false;
    } else {
      Note(store.message());
    }
    return false;
  }

  void Write(const std::string& word, const std::vector<int>& writers, absl::Duration patience) {
    if (!Judge(TryStore(site_, word, writers, std::max(patience, kLeastStorePatience)))) return;
    Row("store", absl::StrCat(site_.store, " takes the writes of ",
                              writers.size() == 1 ? "this site" : "all sites"));
  }

  // The earlier sites do not know an added one, and train meanwhile. So it knocks at their loops.
  absl::StatusOr<int> CheckFromOutside(absl::Duration patience) {
    Row("ports", absl::StrCat("not checked; the others must reach one per process from ",
                              AddressOf(me_).port + kAllSitePorts));
    for (int site = 0; site < me_; ++site) {
      const int port = AddressOf(site).port + kAllSitePorts;
      const PortState state = Knock(AddressOf(site).host, port, site_.network.secret, kKnock);
      std::printf("%s\n", Title(site).c_str());
      Row(absl::StrCat("port ", port), state == PortState::kOurs ? "its loop answers"
                                       : state == PortState::kOtherKeys
                                           ? "has the keys of another run"
                                           : Trouble(state, false));
      is_fine_ = is_fine_ && (state == PortState::kOurs || state == PortState::kClosed);
    }
    return WriteAlone(patience);
  }

  absl::StatusOr<int> WriteAlone(absl::Duration patience) {
    ASSIGN_OR_RETURN(const std::string word, RandomWord());
    if (Judge(CheckStoreLocally(site_))) Write(word, {me_}, patience);
    return is_fine_ ? 0 : 1;
  }

  // An embedded store answers too, while no doctor runs there.
  static bool HasDoctor(std::vector<PortState> states) {
    if (states.size() > kStoreClientPort) states.erase(states.begin() + kStoreClientPort);
    return absl::c_any_of(states, IsStarling);
  }

  // Knocks at all ports of a site until Starling answers at one, and then once more at the rest.
  std::vector<PortState> AwaitSite(int site, absl::Time end) const {
    std::vector<PortState> states(PortsOf(site), PortState::kNoAnswer);
    while (true) {
      const bool is_last = HasDoctor(states) || absl::Now() >= end;
      std::map<int, std::future<PortState>> knocks;
      for (int i = 0; i < PortsOf(site); ++i) {
        if (IsStarling(states[i])) continue;
        knocks[i] = std::async(std::launch::async, [this, site, i] {
          return Knock(AddressOf(site).host, AddressOf(site).port + i, site_.network.secret,
                       kKnock);
        });
      }
      for (auto& [i, knock] : knocks) states[i] = knock.get();
      if (is_last || states[0] == PortState::kUnknownHost) return states;
      absl::SleepFor(kPause);
    }
  }

  absl::Status FindOthers(absl::Time end) {
    std::map<int, std::future<std::vector<PortState>>> found;
    for (int i = 0; i < site_.sites(); ++i) {
      if (i == me_) continue;
      found[i] = std::async(std::launch::async, [this, i, end] { return AwaitSite(i, end); });
    }
    for (auto& [site, future] : found) {
      const std::vector<PortState> states = future.get();
      PrintPorts(site, states);
      if (states[kMeetingPort] != PortState::kOurs) continue;
      ASSIGN_OR_RETURN(clients_[site], ProbeClient::Open(site_.network, me_, site));
    }
    return absl::OkStatus();
  }

  void PrintPorts(int site, const std::vector<PortState>& states) {
    std::printf("%s\n", Title(site).c_str());
    bool all_open = true;
    for (int i = 0; i < PortsOf(site); ++i) {
      if (IsOfStore(i) && site >= site_.store_members) continue;
      const std::string problem = Trouble(states[i], IsOfStore(i));
      if (!problem.empty()) Row(absl::StrCat("port ", AddressOf(site).port + i), problem);
      all_open = all_open && problem.empty();
    }
    if (all_open) Row("ports", PortRange(site) + " are open");
    const bool differ = absl::c_linear_search(states, PortState::kOtherKeys);
    const bool are_known = absl::c_any_of(states, IsStarling);
    Row("keys", differ ? "those of another run; all folders must come from one `starling sites`"
                : are_known ? "the same as here"
                            : "unknown; run `starling doctor --site` there at the same time");
    has_other_keys_ = has_other_keys_ || differ;
    is_fine_ = is_fine_ && all_open && are_known && !differ;
  }

  void MeasureInTurn(ProbeServer* server) {
    for (int site = 0; site < me_; ++site) Fetch(site);
    ClusterSpec own;
    if (!clients_.empty()) std::printf("from here\n");
    for (int site = 0; site < site_.sites(); ++site) {
      if (clients_.count(site) == 0) continue;
      if (const absl::Status status = Measure(site, &own); !status.ok()) GiveUp(site, status);
    }
    Add(own);
    if (!may_reach_store_) own.set_source(kSiteLacksStore);
    server->Publish(own.SerializeAsString());
    for (int site = me_ + 1; site < site_.sites(); ++site) Fetch(site);
    const absl::Time end = absl::Now() + kFarewell;
    for (const auto& [site, client] : clients_) {
      while (!server->HasFetched(site) && absl::Now() < end) absl::SleepFor(kPause / 4);
    }
  }

  absl::Status Measure(int site, ClusterSpec* own) {
    ProbeClient& client = *clients_[site];
    ASSIGN_OR_RETURN(const absl::Duration round_trip, client.RoundTrip());
    const absl::Duration time = std::max(absl::Seconds(2), 20 * round_trip);
    ASSIGN_OR_RETURN(const double single, client.BitsPerSecond(time));
    const double window = single / 8 * absl::ToDoubleSeconds(round_trip);
    constexpr double kSmallestWindow = 48e3;  // Even without window scaling, TCP allows 64 kB.
    const int most = site_.has_relay() ? kTunnelStreams : StreamsFor(round_trip);
    const int streams = window < kSmallestWindow ? 1 : most;
    double rate = single;
    if (streams > 1) {
      ASSIGN_OR_RETURN(rate, StripedRate(site, streams, time));
    }
    Row(site == me_ ? "to relay and back" : absl::StrCat("to site ", site),
        absl::StrFormat("round trip %.1f ms, %.4g Mbit/s", absl::ToDoubleMilliseconds(round_trip),
                        rate / 1e6));
    if (!site_.has_relay() && rate > 1.5 * single) {
      Row("window", absl::StrFormat(
                        "TCP's window of %.2g MB limits a stream to %.4g Mbit/s, so a run uses %d",
                        window / 1e6, single / 1e6, streams));
    }
    if (!site_.has_relay() && streams > 1 && rate > 0.7 * streams * single) {
      Row("window", "it limits these too; raise net.ipv4.tcp_wmem here and tcp_rmem there");
    }
    SiteLink* link = own->add_site_link();
    link->set_a(NameOf(std::min(me_, site)));
    link->set_b(NameOf(std::max(me_, site)));
    link->set_gbps(rate / 1e9);
    link->set_latency_us(absl::ToDoubleMicroseconds(round_trip) / 2);
    return absl::OkStatus();
  }

  absl::StatusOr<double> StripedRate(int site, int streams, absl::Duration time) const {
    const auto measure = [&]() -> absl::StatusOr<double> {
      ASSIGN_OR_RETURN(const auto client, ProbeClient::Open(probed_, me_, site));
      RETURN_IF_ERROR(client->RoundTrip().status());  // so that the handshake is not timed
      return client->BitsPerSecond(time);
    };
    std::vector<std::future<absl::StatusOr<double>>> rates(streams);
    for (auto& rate : rates) rate = std::async(std::launch::async, measure);
    double sum = 0;
    for (auto& future : rates) {
      ASSIGN_OR_RETURN(const double rate, future.get());
      sum += rate;
    }
    return sum;
  }

  // Waits until `site` has measured its links.
  void Fetch(int site) {
    while (clients_.count(site) > 0) {
      const auto report = clients_[site]->Report();
      if (!report.ok()) return GiveUp(site, report.status());
      if (report->has_value()) {
        ClusterSpec theirs;
        if (theirs.ParseFromString(**report)) Add(theirs);
        if (theirs.source() == kSiteLacksStore) site_without_store_ = site;
        return;
      }
      absl::SleepFor(kPause);
    }
  }

  void GiveUp(int site, const absl::Status& why) {
    Row(absl::StrCat("site ", site),
        absl::StrCat(why.message(), "; it is training, or has left this check"));
    clients_.erase(site);
    is_fine_ = false;
  }

  // A link has one rate for both directions, and an exchange waits for the slower one.
  void Add(const ClusterSpec& measured) {
    for (const SiteLink& link : measured.site_link()) {
      SiteLink& known = links_.try_emplace({link.a(), link.b()}, link).first->second;
      known.set_gbps(std::min(known.gbps(), link.gbps()));
      known.set_latency_us(std::min(known.latency_us(), link.latency_us()));
      fastest_gbps_ = std::max(fastest_gbps_, link.gbps());
    }
  }

  ClusterSpec Cluster() const {
    ClusterSpec cluster;
    cluster.set_name("sites");
    cluster.set_source("measured by starling doctor --site");
    // A site's links are taken to share one uplink.
    if (fastest_gbps_ > 0) cluster.set_nic_gbps(fastest_gbps_);
    for (int i = 0; i < site_.sites(); ++i) cluster.add_site()->set_name(NameOf(i));
    for (const auto& [names, link] : links_) *cluster.add_site_link() = link;
    return cluster;
  }

  const SiteFolder site_;
  const int me_, processes_;
  Network probed_;  // With a relay it has the local ends of the tunnel.
  bool is_fine_ = true, has_other_keys_ = false, may_reach_store_ = false;
  int site_without_store_ = -1;                          // another one that has said so
  std::map<int, std::unique_ptr<ProbeClient>> clients_;  // by site, for those that take part
  std::map<std::pair<std::string, std::string>, SiteLink> links_;
  double fastest_gbps_ = 0;
};

}  // namespace

absl::StatusOr<int> DoctorSites(const std::string& folder, const std::string& out,
                                absl::Duration patience, int processes) {
  ASSIGN_OR_RETURN(SiteFolder site, ReadSite(folder));
  constexpr int kMostProcesses = 256;
  if (processes < 0 || processes > kMostProcesses) {
    return absl::InvalidArgumentError(
        absl::StrCat("--processes is ", processes, "; it must be from 0 to ", kMostProcesses));
  }
  const std::string file = out.empty() ? site.File("cluster.textproto") : out;
  return SiteDoctor(std::move(site), processes).Run(file, patience);
}

}  // namespace starling
