#include "comm/processes/link_probe.h"

#include <algorithm>
#include <cerrno>
#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/processes/sockets.h"
#include "core/status.h"

namespace starling {
namespace {

// A request is a zero, its kind and a text. The zero makes it no protobuf message, so the meeting
// of a run that has the port ignores it. Every request gets one answer.
constexpr char kPing = 'p', kReport = 'r';

constexpr absl::Duration kProbeTimeout = absl::Seconds(15);
constexpr int kPings = 5;
constexpr int64_t kChunkBytes = 32 << 10;
constexpr int64_t kFewestChunks = 4, kMostChunks = 2048;  // in flight

}  // namespace

absl::StatusOr<std::unique_ptr<ProbeServer>> ProbeServer::Open(const Network& network, int site,
                                                               int spare_ports) {
  const int first = network.sites[site].port;
  int port = first;
  try {
    std::unique_ptr<ProbeServer> server(new ProbeServer(network.secret));
    server->door_ = OpenDoor(&server->context_);
    server->socket_ = OpenSocket(&server->context_, zmq::socket_type::router, kSiteSilence);
    server->socket_.set(zmq::sockopt::linger, 1000);
    AskForPass(&server->socket_, {kMeetingWord, network.secret});
    for (; port < (first == 0 ? 1 : first + kSitePorts + spare_ports); ++port) {
      const std::string place = absl::StrCat("tcp://", network.listen_host, ":", port);
      const bool is_bound = zmq_bind(server->socket_.handle(), place.c_str()) == 0;
      if (!is_bound && port < first + kSitePorts) throw zmq::error_t();
    }
    server->last_port_ = BoundPort(server->socket_);
    server->thread_ = std::thread([self = server.get()] {
      while (true) {
        try {
          self->Answer();
        } catch (const zmq::error_t& error) {
          if (error.num() != EINTR) return;  // The destructor has ended the context.
        }
      }
    });
    return server;
  } catch (const zmq::error_t& error) {
    return absl::UnavailableError(
        absl::StrCat("cannot listen at port ", port, ": ",
                     error.num() == EADDRINUSE ? "a run or another program has it" : error.what()));
  }
}

ProbeServer::~ProbeServer() {
  context_.shutdown();
  if (thread_.joinable()) thread_.join();
}

void ProbeServer::Answer() {
  zmq_pollitem_t items[] = {{door_.handle(), 0, ZMQ_POLLIN, 0},
                            {socket_.handle(), 0, ZMQ_POLLIN, 0}};
  if (zmq_poll(items, 2, -1) < 0) throw zmq::error_t();
  if (items[0].revents != 0) AnswerDoor(&door_, {kMeetingWord, secret_});
  if (items[1].revents == 0) return;
  zmq::message_t route, request;
  (void)socket_.recv(route);
  do {
    (void)socket_.recv(request);
  } while (request.more());
  const absl::string_view text(request.data<char>(), request.size());
  if (text.size() < 2 || text[0] != '\0') return;  // the hello of a run
  std::string answer;
  int from = 0;
  std::lock_guard<std::mutex> lock(mutex_);
  if (text[1] == kReport && report_ && absl::SimpleAtoi(text.substr(2), &from)) {
    answer = kReport + *report_;
    fetched_.insert(from);
  }
  socket_.send(route, zmq::send_flags::sndmore);
  socket_.send(zmq::buffer(answer), zmq::send_flags::none);
}

void ProbeServer::Publish(const std::string& report) {
  std::lock_guard<std::mutex> lock(mutex_);
  report_ = report;
}

bool ProbeServer::HasFetched(int site) {
  std::lock_guard<std::mutex> lock(mutex_);
  return fetched_.count(site) > 0;
}

absl::StatusOr<std::unique_ptr<ProbeClient>> ProbeClient::Open(const Network& network, int from,
                                                               int to) {
  try {
    std::unique_ptr<ProbeClient> client(new ProbeClient(from));
    client->socket_ = OpenSocket(&client->context_, zmq::socket_type::dealer, kSiteSilence);
    client->socket_.set(zmq::sockopt::linger, 0);
    client->socket_.set(zmq::sockopt::rcvtimeo,
                        static_cast<int>(absl::ToInt64Milliseconds(kProbeTimeout)));
    ShowPass(&client->socket_, {kMeetingWord, network.secret});
    const SiteAddress& site = network.sites[to];
    client->socket_.connect(absl::StrCat("tcp://", site.host, ":", site.port + kMeetingPort));
    return client;
  } catch (const zmq::error_t& error) {
    return absl::UnavailableError(error.what());
  }
}

absl::Status ProbeClient::Send(char kind, const std::string& text) {
  const std::string request = std::string{'\0', kind} + text;
  if (zmq_send(socket_.handle(), request.data(), request.size(), ZMQ_DONTWAIT) < 0) {
    return absl::UnavailableError("the connection has ended");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ProbeClient::Receive() {
  zmq::message_t answer;
  while (zmq_msg_recv(answer.handle(), socket_.handle(), 0) < 0) {
    if (zmq_errno() == EINTR) continue;
    return absl::UnavailableError(
        absl::StrCat("no answer in ", absl::FormatDuration(kProbeTimeout)));
  }
  return answer.to_string();
}

absl::StatusOr<absl::Duration> ProbeClient::RoundTrip() {
  absl::Duration shortest = absl::InfiniteDuration();
  for (int i = 0; i < kPings; ++i) {
    const absl::Time begin = absl::Now();
    RETURN_IF_ERROR(Send(kPing, ""));
    RETURN_IF_ERROR(Receive().status());
    shortest = std::min(shortest, absl::Now() - begin);
  }
  return shortest;
}

absl::StatusOr<double> ProbeClient::BitsPerSecond(absl::Duration time) {
  const std::string chunk(kChunkBytes, '\0');
  const absl::Time begin = absl::Now();
  absl::Time half = begin, now = begin;
  int64_t sent = 0, arrived = 0, at_half = 0;
  while (now < begin + time || arrived < at_half + kFewestChunks) {
    // The window doubles with every round trip, and a slow link is left with a short backlog.
    for (; sent - arrived < std::clamp(arrived, kFewestChunks, kMostChunks); ++sent) {
      RETURN_IF_ERROR(Send(kPing, chunk));
    }
    RETURN_IF_ERROR(Receive().status());
    ++arrived;
    now = absl::Now();
    if (now < begin + time / 2) {
      half = now;
      at_half = arrived;
    }
  }
  const double bits = 8.0 * kChunkBytes * static_cast<double>(arrived - at_half);
  for (; arrived < sent; ++arrived) RETURN_IF_ERROR(Receive().status());
  return bits / absl::ToDoubleSeconds(now - half);
}

absl::StatusOr<std::optional<std::string>> ProbeClient::Report() {
  RETURN_IF_ERROR(Send(kReport, absl::StrCat(from_)));
  ASSIGN_OR_RETURN(const std::string answer, Receive());
  if (answer.empty()) return std::nullopt;
  return answer.substr(1);
}

}  // namespace starling
