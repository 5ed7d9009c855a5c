#include "comm/live/tcp_links.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <future>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "comm/compute_slots.h"
#include "comm/processes/connection_watch.h"
#include "comm/processes/knock.h"
#include "comm/processes/names.h"
#include "comm/relay/failure_detector.h"
#include "comm/relay/tunnel.h"
#include "comm/transport/transport.h"
#include "core/memory/thread_room.h"
#include "core/status.h"

namespace starling {
namespace {

// A parsed address of the form "HOST:PORT:MACHINE". A process may be unable to reach its own site's
// public host, so those of one machine recognize each other by the last word. At a relay, the whole
// address is a process's name.
struct LinkAddress {
  explicit LinkAddress(const std::string& text) {
    std::vector<std::string> words = absl::StrSplit(text, absl::MaxSplits(':', 2));
    words.resize(3);
    host = words[0];
    machine = words[2];
    if (!absl::SimpleAtoi(words[1], &port)) port = 0;
  }

  std::string host;
  std::string machine;
  int port = 0;
};

Network NetworkOf(const TcpLinkOptions& options) {
  Network network = options.network;
  if (!options.encrypts) network.secret.clear();
  return network;
}

// This suffices to reopen a tunnel. The other sites stall for this long when one is killed.
constexpr absl::Duration kTimeToReopen = absl::Seconds(10);

// The descriptors of a link without connections. ZeroMQ aborts if it lacks some of them.
constexpr int64_t kFilesOfLink = 16;
constexpr int kThreadsOfLink = 3;  // the same: two are ZeroMQ's

// Raises the soft limit on open files, which is mostly 1,024. Returns a message if this process
// still cannot open `wanted` more, and otherwise "".
std::string RaiseFileLimit(int64_t wanted) {
  constexpr rlim_t kAmple = 1 << 16;  // Some programs visit every descriptor below the limit.
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= kAmple) return "";
  const rlimit raised{std::min(kAmple, limit.rlim_max), limit.rlim_max};
  if (setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  int64_t used = 0;
  if (DIR* const files = opendir("/proc/self/fd")) {
    while (readdir(files) != nullptr) ++used;
    used -= 3;  // ".", ".." and the listing itself
    closedir(files);
  } else if (errno == EMFILE) {
    used = static_cast<int64_t>(limit.rlim_cur);
  }
  if (used + wanted <= static_cast<int64_t>(limit.rlim_cur)) return "";
  return absl::StrCat("the limit on open files is ", limit.rlim_cur, ", and with its connections ",
                      "this process may need ", used + wanted,
                      "; raise the hard limit, which `ulimit -Hn` shows");
}

// A LinkFactory that listens on one TCP port, directly or behind a relay.
class TcpLinkFactory final : public LinkFactory {
 public:
  TcpLinkFactory(const TcpLinkOptions& options, int listener)
      : options_(options), listener_(listener) {
    char machine[HOST_NAME_MAX + 1] = "";
    gethostname(machine, sizeof(machine) - 1);
    address_ = absl::StrCat(options.address.host, ":", options.address.port, ":", machine);
    if (options.relay.empty()) return;
    tunnel_ = std::make_unique<Tunnel>(options.relay, options.network.secret, address_,
                                       options.address.port);
  }
  ~TcpLinkFactory() override { close(listener_); }

  std::string address() const override { return address_; }
  absl::StatusOr<std::shared_ptr<LiveLink>> Open(int64_t change,
                                                 std::function<void(int)> lost) override;

  bool IsRefused(const std::string& address) override {
    // A refusal through a relay may only mean that a tunnel is down.
    if (IsRelayed(address)) return false;
    const LinkAddress other(address);
    return ProbePort(HostOf(other), other.port) == PortState::kClosed;
  }

  std::vector<bool> Reach(const std::vector<std::string>& addresses,
                          const std::function<bool()>& should_continue) override {
    if (tunnel_ != nullptr) return ReachAtRelay(addresses, should_continue);
    std::vector<SiteAddress> ports;
    for (const std::string& address : addresses) {
      const LinkAddress other(address);
      ports.push_back({HostOf(other), other.port});
    }
    return ConnectToAll(ports, should_continue);
  }

  Tunnel* tunnel() const { return tunnel_.get(); }
  bool IsRelayed(const std::string& address) const {
    return tunnel_ != nullptr && !IsLocal(LinkAddress(address));
  }

  absl::StatusOr<std::string> EndpointOf(const std::string& address) const {
    if (IsRelayed(address)) {
      ASSIGN_OR_RETURN(const int port, tunnel_->PortTo(address));
      return absl::StrCat("tcp://", kTunnelHost, ":", port);
    }
    const LinkAddress other(address);
    ASSIGN_OR_RETURN(const std::string host, NumericAddress(HostOf(other)));
    return absl::StrCat("tcp://", host, ":", other.port);
  }

  std::string HostOf(const LinkAddress& other) const {
    if (!IsLocal(other)) return Choose(other);
    const std::string& host = options_.network.listen_host;
    return host == "0.0.0.0" ? "127.0.0.1" : host;
  }

  // Only warns, because near sites use few of their streams.
  void RaiseFileLimitForPeers(int64_t peers) const {
    const int stripes = options_.encrypts ? StreamsFor(absl::Seconds(1)) : 0;
    const std::string lack = RaiseFileLimit(peers * 2 * (1 + stripes));
    if (!lack.empty() && !has_warned_.exchange(true)) {
      std::fprintf(stderr, "starling: %s\n", lack.c_str());
    }
  }

 private:
  bool IsLocal(const LinkAddress& other) const {
    const LinkAddress own(address_);
    return other.host == own.host && other.machine == own.machine;
  }

  std::vector<bool> ReachAtRelay(const std::vector<std::string>& addresses,
                                 const std::function<bool()>& should_continue) const {
    std::vector<std::future<bool>> answers(addresses.size());
    for (size_t i = 0; i < answers.size(); ++i) {
      answers[i] = std::async(std::launch::async,
                              [&, i] { return tunnel_->Reach(addresses[i], should_continue); });
    }
    std::vector<bool> are_open(answers.size());
    for (size_t i = 0; i < answers.size(); ++i) are_open[i] = answers[i].get();
    return are_open;
  }

  PortState ProbePort(const std::string& host, int port) const {
    return Knock(host, port, options_.network.secret, absl::Milliseconds(500));
  }

  // Of several addresses takes the first at which the port is open. Those that this machine has
  // too, such as that of a container bridge, lead nowhere.
  std::string Choose(const LinkAddress& other) const {
    const std::vector<std::string> own = absl::StrSplit(LinkAddress(address_).host, ',');
    std::vector<std::string> hosts = absl::StrSplit(other.host, ',');
    const auto is_foreign = [&](const std::string& host) {
      return !absl::c_linear_search(own, host);
    };
    hosts.erase(std::max(hosts.begin() + 1, absl::c_stable_partition(hosts, is_foreign)),
                hosts.end());
    if (hosts.size() == 1) return hosts[0];
    const std::lock_guard<std::mutex> lock(mutex_);
    for (const std::string& host : hosts) {
      if (chosen_.count(other.host) > 0) break;
      const PortState state = ProbePort(host, other.port);
      if (state != PortState::kNoAnswer && state != PortState::kClosed) chosen_[other.host] = host;
    }
    return chosen_.count(other.host) > 0 ? chosen_[other.host] : hosts[0];
  }

  mutable std::atomic<bool> has_warned_{false};
  mutable std::mutex mutex_;
  mutable std::map<std::string, std::string> chosen_;  // by the list of addresses
  const TcpLinkOptions options_;
  // It outlives the links, since forked data loaders hold it and the port could not be bound again.
  const int listener_;
  std::string address_;
  std::unique_ptr<Tunnel> tunnel_;  // or null
};

// A LiveLink over TcpTransport.
class TcpLink final : public LiveLink {
 public:
  TcpLink(const TcpLinkFactory* links, const TcpLinkOptions& options, std::function<void(int)> lost)
      : LiveLink(options.process, options.processes),
        links_(links),
        lost_(std::move(lost)),
        relayed_(options.processes),
        detector_(links->tunnel(), std::min(kTimeToReopen, options.heartbeat)),
        transport_(
            options.process, options.processes, [this](int process) { OnEnd(process); },
            NetworkOf(options)) {
    if (links->tunnel() != nullptr) transport_.FixStripes(kTunnelStreams);
  }

  TcpTransport* transport() { return &transport_; }

  void Connect(const std::vector<std::string>& addresses,
               const std::vector<int>& watched) override {
    links_->RaiseFileLimitForPeers(static_cast<int64_t>(watched.size()));
    std::vector<std::string> numeric(addresses.size());
    for (const int process : watched) {
      numeric[process] = links_->EndpointOf(addresses[process]).value_or("");
      if (links_->IsRelayed(addresses[process])) relayed_[process] = addresses[process];
    }
    transport_.SetAddresses(numeric);
    for (const int process : watched) {
      if (numeric[process].empty()) {
        lost_(process);
      } else {
        transport_.Connect(process);
      }
    }
  }

 private:
  void OnEnd(int process) {
    if (relayed_[process].empty()) return lost_(process);
    detector_.Begin(relayed_[process],
                    [this, process](bool is_lost) { lost_(is_lost ? process : -1); });
  }

  std::unique_ptr<Work> Post(const std::shared_ptr<Exchanging>& exchange) override {
    transport_.Post(exchange);
    return std::make_unique<TcpWork>(&transport_, &slots_, exchange);
  }
  void CloseConnections() override {
    transport_.Close();
    detector_.Stop();
  }
  Mailbox* mailbox() override { return transport_.mailbox(); }
  std::chrono::steady_clock::time_point last_transfer() override {
    return transport_.last_transfer();
  }

  const TcpLinkFactory* const links_;
  const std::function<void(int)> lost_;
  std::vector<std::string> relayed_;  // by process: its name at the relay, or ""
  RelayFailureDetector detector_;
  ComputeSlots slots_{2};  // Waiting gives one back before it takes one, so none ever lacks.
  TcpTransport transport_;
};

absl::StatusOr<std::shared_ptr<LiveLink>> TcpLinkFactory::Open(int64_t change,
                                                               std::function<void(int)> lost) {
  if (const std::string lack = RaiseFileLimit(kFilesOfLink); !lack.empty()) {
    return absl::ResourceExhaustedError(lack);
  }
  RETURN_IF_ERROR(CheckRoomForThreads(kThreadsOfLink));
  if (tunnel_ != nullptr) {
    if (absl::Status now = tunnel_->status(); !now.ok() && !absl::IsUnavailable(now)) return now;
  }
  const int listener = fcntl(listener_, F_DUPFD_CLOEXEC, 0);
  if (listener < 0) return absl::ErrnoToStatus(errno, "cannot open connections to the sites");
  auto link = std::make_shared<TcpLink>(this, options_, std::move(lost));
  link->transport()->StandAlone(listener, options_.heartbeat);
  // A key ignores some bits of its first byte, so the number does not stand there.
  const std::string word =
      absl::StrCat("change ", change, options_.encrypts ? "" : options_.network.secret);
  RETURN_IF_ERROR(link->transport()
                      ->Listen(options_.network.listen_host, word, options_.address.port)
                      .status());
  return link;
}

}  // namespace

absl::StatusOr<std::unique_ptr<LinkFactory>> OpenTcpLinks(TcpLinkOptions options) {
  if (!options.relay.empty()) {
    options.network.listen_host = kTunnelHost;
    options.address.port = 0;
  }
  const auto failure = [&](const std::string& why) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot listen at ", options.network.listen_host, ":", options.address.port, ": ", why));
  };
  if (options.address.port > 65535) return failure("there is no such port");
  ASSIGN_OR_RETURN(const std::string host, NumericAddress(options.network.listen_host));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(options.address.port);
  inet_pton(AF_INET, host.c_str(), &address.sin_addr);
  const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  const int yes = 1;
  if (listener < 0) return failure(std::strerror(errno));
  absl::Cleanup closes = [listener] { close(listener); };
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  // The data loaders of a killed process hold its port for some seconds.
  const absl::Time end = absl::Now() + absl::Seconds(10);
  while (bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) {
    if (errno != EADDRINUSE) return failure(std::strerror(errno));
    if (absl::Now() > end) return failure("another program or job has the port");
    absl::SleepFor(absl::Milliseconds(100));
  }
  if (listen(listener, SOMAXCONN) != 0) return failure(std::strerror(errno));
  socklen_t size = sizeof(address);
  getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size);
  options.address.port = ntohs(address.sin_port);
  std::move(closes).Cancel();
  return std::make_unique<TcpLinkFactory>(options, listener);
}

}  // namespace starling
