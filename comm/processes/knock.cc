#include "comm/processes/knock.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/processes/names.h"
#include "comm/processes/sockets.h"
#include "zmq.hpp"

namespace starling {
namespace {

constexpr int kPollMilliseconds = 50;

struct Door {
  std::string address;
  int port;
  absl::Duration patience;
  const std::atomic<bool>* stop;

  bool IsWorthWaiting(absl::Time begin) const {
    return absl::Now() < begin + patience && (stop == nullptr || !*stop);
  }
};

// Both return an errno, which is 0 once the connection stands.
int BeginToConnect(int connection, const std::string& address, int port) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(static_cast<uint16_t>(port));
  inet_pton(AF_INET, address.c_str(), &to.sin_addr);
  return connect(connection, reinterpret_cast<sockaddr*>(&to), sizeof(to)) == 0 ? 0 : errno;
}

int ErrorOfConnection(int connection) {
  int error = 0;
  socklen_t size = sizeof(error);
  getsockopt(connection, SOL_SOCKET, SO_ERROR, &error, &size);
  return error;
}

// Reads ZeroMQ's greeting (https://rfc.zeromq.org/spec/23), which names the mechanism in clear.
// Returns kOtherKeys for any listener that asks for keys.
PortState Greet(const Door& door) {
  const absl::Time begin = absl::Now();
  const int connection = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (connection < 0) return PortState::kNoAnswer;
  const absl::Cleanup closer = [connection] { close(connection); };
  const auto await = [&](int16_t events) {
    pollfd item{connection, events, 0};
    while (door.IsWorthWaiting(begin)) {
      if (poll(&item, 1, kPollMilliseconds) > 0) return true;
    }
    return false;
  };
  int error = BeginToConnect(connection, door.address, door.port);
  if (error == EINPROGRESS) {
    if (!await(POLLOUT)) return PortState::kNoAnswer;
    error = ErrorOfConnection(connection);
  }
  if (error != 0) return error == ECONNREFUSED ? PortState::kClosed : PortState::kNoAnswer;

  constexpr unsigned char kSignatureAndVersion[] = {0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3};
  send(connection, kSignatureAndVersion, sizeof(kSignatureAndVersion), MSG_NOSIGNAL);
  constexpr int kMechanismAt = 12;
  constexpr char kMechanism[] = "CURVE";
  char greeting[kMechanismAt + sizeof(kMechanism)];
  for (size_t got = 0; got < sizeof(greeting);) {
    if (!await(POLLIN)) return PortState::kOtherProgram;
    const ssize_t more = recv(connection, greeting + got, sizeof(greeting) - got, 0);
    if (more <= 0) return got == 0 ? PortState::kHangsUp : PortState::kOtherProgram;
    got += more;
  }
  return std::memcmp(greeting + kMechanismAt, kMechanism, sizeof(kMechanism)) == 0
             ? PortState::kOtherKeys
             : PortState::kOtherProgram;
}

// A listener that cannot decrypt the first packet hangs up. One that has the secret answers, if
// only to say that the word is wrong.
PortState ShakeHands(const Door& door, const std::string& secret) {
  const absl::Time begin = absl::Now();
  constexpr int kAnswered = ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH;
  try {
    zmq::context_t context;
    zmq::socket_t socket(context, zmq::socket_type::dealer);
    socket.set(zmq::sockopt::linger, 0);
    socket.set(zmq::sockopt::handshake_ivl, 0);
    ShowPass(&socket, {kMeetingWord, secret});
    zmq::socket_t watch = WatchSocket(&context, &socket, kAnswered | ZMQ_EVENT_DISCONNECTED);
    const absl::Cleanup closer = [&] { CloseWatched(&socket, &watch); };
    socket.connect(absl::StrCat("tcp://", door.address, ":", door.port));
    zmq_pollitem_t item{watch.handle(), 0, ZMQ_POLLIN, 0};
    while (door.IsWorthWaiting(begin)) {
      if (zmq_poll(&item, 1, kPollMilliseconds) <= 0) continue;
      return (ReadEvent(&watch).kind & kAnswered) != 0 ? PortState::kOurs : PortState::kOtherKeys;
    }
  } catch (const zmq::error_t&) {  // No descriptors are left, so nothing can be learned.
    return PortState::kNoAnswer;
  }
  return PortState::kNoAnswer;
}

}  // namespace

PortState Knock(const std::string& host, int port, const std::string& secret,
                absl::Duration patience, const std::atomic<bool>* stop) {
  const auto address = NumericAddress(host);
  if (!address.ok()) return PortState::kUnknownHost;
  const Door door{*address, port, patience, stop};
  // A process that ends hangs up too. So the listener must do it twice, and still be there.
  PortState state = Greet(door);
  for (int i = 0; i < 2 && state == PortState::kOtherKeys; ++i) {
    state = ShakeHands(door, secret);
    if (state == PortState::kOtherKeys) state = Greet(door);
  }
  return state;
}

std::vector<bool> ConnectToAll(const std::vector<SiteAddress>& ports,
                               const std::function<bool()>& goes_on) {
  std::vector<pollfd> items;
  std::vector<int> errors;
  for (const SiteAddress& port : ports) {
    const auto address = NumericAddress(port.host);
    const int connection = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    items.push_back({connection, POLLOUT, 0});
    errors.push_back(connection < 0 ? 0
                     : address.ok() ? BeginToConnect(connection, *address, port.port)
                                    : EHOSTUNREACH);
  }
  std::vector<bool> are_open(ports.size());
  for (size_t i = 0; i < ports.size(); ++i) {
    for (bool waits = true; waits && errors[i] == EINPROGRESS;) {
      waits = goes_on();
      if (poll(&items[i], 1, waits ? kPollMilliseconds : 0) > 0)
        errors[i] = ErrorOfConnection(items[i].fd);
    }
    are_open[i] = errors[i] == 0;
    if (items[i].fd >= 0) close(items[i].fd);
  }
  return are_open;
}

}  // namespace starling
