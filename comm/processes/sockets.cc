#include "comm/processes/sockets.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "glog/logging.h"
#include "sodium.h"

namespace starling {
namespace {

using Key = std::array<uint8_t, 32>;
constexpr size_t kKeyCharacters = 40;  // in Z85

int Milliseconds(absl::Duration time) { return static_cast<int>(absl::ToInt64Milliseconds(time)); }

Key Decoded(const std::string& text) {
  Key key{};
  if (text.size() == kKeyCharacters) zmq_z85_decode(key.data(), text.c_str());
  return key;
}

std::string PublicKey(const std::string& secret) {
  char key[kKeyCharacters + 1] = "";
  if (zmq_curve_public(key, secret.c_str()) != 0) throw zmq::error_t();
  return key;
}

std::string KeyInZ85(const Key& key) {
  char text[kKeyCharacters + 1] = "";
  zmq_z85_encode(text, key.data(), key.size());
  return text;
}

// Returns the secret key of those who listen for `pass`.
std::string ListenerSecret(const Pass& pass) {
  if (!pass.secret.empty()) return pass.secret;
  CHECK_GE(sodium_init(), 0);
  const std::string input = absl::StrCat("starling listener:", pass.word);
  Key key{};
  crypto_generichash(key.data(), key.size(), reinterpret_cast<const unsigned char*>(input.data()),
                     input.size(), nullptr, 0);
  return KeyInZ85(key);
}

// Returns the secret key of those who connect with `pass`.
std::string ClientSecret(const Pass& pass) {
  Key key = Decoded(ListenerSecret(pass));
  for (size_t i = 0; i < std::min(key.size(), pass.word.size()); ++i) key[i] ^= pass.word[i];
  return KeyInZ85(key);
}

}  // namespace

zmq::socket_t OpenSocket(zmq::context_t* context, zmq::socket_type type, absl::Duration silence) {
  zmq::socket_t socket(*context, type);
  socket.set(zmq::sockopt::sndhwm, 0);
  socket.set(zmq::sockopt::rcvhwm, 0);
  // Up to 60 probes, so that a lossy link does not lose them all. The kernel gives up a little
  // after the watch. TCP_USER_TIMEOUT would also end the connection to a stopped process.
  const int seconds = static_cast<int>(absl::ToInt64Seconds(silence));
  const int interval = std::max(1, seconds / 30);
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, interval);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, interval);
  socket.set(zmq::sockopt::tcp_keepalive_cnt, seconds / interval + 2);
  socket.set(zmq::sockopt::handshake_ivl, Milliseconds(std::max(silence, absl::Seconds(30))));
  return socket;
}

zmq::socket_t OpenReconnectingSocket(zmq::context_t* context, zmq::socket_type type,
                                     absl::Duration silence) {
  zmq::socket_t socket = OpenSocket(context, type, silence);
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::tcp_maxrt, Milliseconds(silence));
  // The kernel's own attempts become ever rarer, and would miss a machine that is back.
  socket.set(zmq::sockopt::connect_timeout, Milliseconds(std::max(silence / 6, absl::Seconds(4))));
  socket.set(zmq::sockopt::reconnect_ivl_max, 500);
  return socket;
}

int BoundPort(const zmq::socket_t& socket) {
  const std::string endpoint = socket.get(zmq::sockopt::last_endpoint);
  int port = 0;
  return absl::SimpleAtoi(endpoint.substr(endpoint.rfind(':') + 1), &port) ? port : 0;
}

zmq::socket_t OpenDoor(zmq::context_t* context) {
  zmq::socket_t door(*context, zmq::socket_type::rep);
  door.bind("inproc://zeromq.zap.01");  // ZeroMQ asks here.
  return door;
}

void AnswerDoor(zmq::socket_t* door, const Pass& pass) {
  const Key key = Decoded(PublicKey(ClientSecret(pass)));
  // The newcomer has proved to own this public key.
  AdmitIf(door,
          [&](const std::string& shown) { return shown == std::string(key.begin(), key.end()); });
}

void AdmitIf(zmq::socket_t* door, const std::function<bool(const std::string&)>& admits) {
  std::vector<std::string> request;
  zmq::message_t frame;
  do {
    (void)door->recv(frame);
    request.push_back(frame.to_string());
  } while (frame.more());
  const bool knows = admits(request.back());
  const std::string answer[] = {request[0], request[1], knows ? "200" : "400", "", ""};
  for (const std::string& part : answer) door->send(zmq::buffer(part), zmq::send_flags::sndmore);
  door->send(zmq::message_t(), zmq::send_flags::none);
}

void AskForPass(zmq::socket_t* socket, const Pass& pass) {
  // With CURVE, ZeroMQ admits everybody while there is no door, unless it must enforce a domain.
  // zmq.h names that option only as a draft, and a library may lack it.
  constexpr int kEnforceDomain = 93, kYes = 1;
  socket->set(zmq::sockopt::zap_domain, "starling");
  zmq_setsockopt(socket->handle(), kEnforceDomain, &kYes, sizeof(kYes));
  // ZeroMQ allocates what a frame announces, even in a stranger's handshake. Models go in pieces.
  constexpr int64_t kLargestFrame = 256 << 20;
  if (socket->get(zmq::sockopt::maxmsgsize) < 0)
    socket->set(zmq::sockopt::maxmsgsize, kLargestFrame);
  socket->set(zmq::sockopt::curve_server, true);
  socket->set(zmq::sockopt::curve_secretkey, ListenerSecret(pass));
}

void ShowPass(zmq::socket_t* socket, const Pass& pass) {
  const std::string own = ClientSecret(pass);
  socket->set(zmq::sockopt::curve_serverkey, PublicKey(ListenerSecret(pass)));
  socket->set(zmq::sockopt::curve_publickey, PublicKey(own));
  socket->set(zmq::sockopt::curve_secretkey, own);
}

zmq::socket_t WatchSocket(zmq::context_t* context, zmq::socket_t* socket, int kinds) {
  const std::string place =
      absl::StrCat("inproc://events-", reinterpret_cast<uintptr_t>(socket->handle()), "-", kinds);
  if (zmq_socket_monitor(socket->handle(), place.c_str(), kinds) != 0) throw zmq::error_t();
  zmq::socket_t watch(*context, zmq::socket_type::pair);
  watch.set(zmq::sockopt::rcvhwm, 0);  // ZeroMQ's own thread would wait if the queue were full.
  watch.connect(place);
  return watch;
}

void CloseWatched(zmq::socket_t* socket, zmq::socket_t* watch) {
  zmq_socket_monitor(socket->handle(), nullptr, 0);
  watch->close();
  socket->close();
}

SocketEvent ReadEvent(zmq::socket_t* watch) {
  zmq::message_t event, address;
  (void)watch->recv(event);
  (void)watch->recv(address);
  uint16_t kind = 0;
  int32_t value = 0;
  std::memcpy(&kind, event.data(), sizeof(kind));
  std::memcpy(&value, event.data<char>() + sizeof(kind), sizeof(value));
  return {kind, value, address.to_string()};
}

}  // namespace starling
