#include "comm/processes/connection_watch.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>

namespace starling {
namespace {

// Whoever has sent less may be a stranger who has failed the handshake.
constexpr uint64_t kHandshakeBytes = 1024;
constexpr uint64_t kHeartbeatBytes = 256;  // between two looks, at most

}  // namespace

int StreamsFor(absl::Duration round_trip) {
  constexpr int64_t kMostStreams = 16;
  return static_cast<int>(std::min(1 + round_trip / absl::Milliseconds(12), kMostStreams));
}

ConnectionWatch::News ConnectionWatch::Look() {
  tcp_info info{};
  socklen_t size = sizeof(info);
  // Some sandboxes count no packets. There the kernel's keepalive alone ends a connection.
  if (getsockopt(descriptor_, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_segs_in == 0) {
    return {};
  }
  const auto now = std::chrono::steady_clock::now();
  if (info.tcpi_segs_in != packets_) heard_ = now;
  News news;
  news.quiet = absl::FromChrono(now - heard_);
  if (info.tcpi_min_rtt != UINT32_MAX) news.round_trip = absl::Microseconds(info.tcpi_min_rtt);
  news.sends = had_backlog_ && info.tcpi_bytes_acked != acknowledged_;
  news.receives =
      info.tcpi_bytes_received != received_ && info.tcpi_bytes_received > kHandshakeBytes;
  news.receives_payload = news.receives && info.tcpi_bytes_received - received_ > kHeartbeatBytes;
  packets_ = info.tcpi_segs_in;
  acknowledged_ = info.tcpi_bytes_acked;
  received_ = info.tcpi_bytes_received;
  had_backlog_ = info.tcpi_unacked > 1 || info.tcpi_notsent_bytes > 0;
  return news;
}

}  // namespace starling
