#include "comm/testing/wiretap.h"

#include <utility>

namespace starling {

Wiretap::Wiretap(const std::string& target) {
  for (End* end : {&client_, &server_}) {
    end->socket = zmq::socket_t(context_, zmq::socket_type::stream);
    end->socket.set(zmq::sockopt::linger, 0);
    end->socket.set(zmq::sockopt::sndhwm, 0);
  }
  client_.socket.bind("tcp://127.0.0.1:*");
  endpoint_ = client_.socket.get(zmq::sockopt::last_endpoint);
  thread_ = std::thread([this, target] { Forward(target); });
}

std::string Wiretap::Stop() {
  stop_ = true;
  if (thread_.joinable()) thread_.join();
  return client_.received + server_.received;
}

void Wiretap::Forward(const std::string& target) {
  constexpr int kLookForStopMilliseconds = 10;
  while (!stop_) {
    // A stream socket announces a connection by an empty message. The client's bytes wait until
    // both connections stand.
    const bool awaits_server = !client_.route.empty() && server_.route.empty();
    zmq_pollitem_t items[] = {{server_.socket.handle(), 0, ZMQ_POLLIN, 0},
                              {client_.socket.handle(), 0, ZMQ_POLLIN, 0}};
    if (zmq_poll(items, awaits_server ? 1 : 2, kLookForStopMilliseconds) <= 0) continue;
    End& from = items[0].revents != 0 ? server_ : client_;
    End& to = items[0].revents != 0 ? client_ : server_;
    zmq::message_t route, bytes;
    (void)from.socket.recv(route);
    (void)from.socket.recv(bytes);
    if (from.route.empty()) {
      from.route = route.to_string();
      if (&from == &client_) server_.socket.connect(target);
      continue;
    }
    if (bytes.empty()) return;  // The connection has ended.
    from.received += bytes.to_string();
    if (zmq_send(to.socket.handle(), to.route.data(), to.route.size(), ZMQ_SNDMORE) < 0) return;
    to.socket.send(std::move(bytes), zmq::send_flags::none);
  }
}

}  // namespace starling
