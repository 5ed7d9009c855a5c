// ZeroMQ's sockets as the processes of a run use them. They let nobody in who does not know the
// run's word.
//
// A socket that listens needs a door: a second socket, at which ZeroMQ asks whether a newcomer may
// come in. The mechanism is CURVE (https://rfc.zeromq.org/spec/26), so neither the word nor the
// secret (network.h) travels. The listener's key is the secret, or without one a hash of the word.
// A newcomer's key is derived from that key and the word. Each era has other words, so a process of
// an earlier era cannot get in, although it knows the ports.
//
// These functions throw zmq::error_t, for instance when no descriptors are left.
#ifndef COMM_PROCESSES_SOCKETS_H_
#define COMM_PROCESSES_SOCKETS_H_

#include <functional>
#include <string>

#include "absl/time/time.h"
#include "zmq.hpp"

namespace starling {

// Opens a socket whose queues have no limit. The kernel probes its idle connections many times
// within `silence`, so that a ConnectionWatch can tell when the other machine has gone.
zmq::socket_t OpenSocket(zmq::context_t* context, zmq::socket_type type, absl::Duration silence);

// The same for a socket that nobody watches, and whose messages are repeated anyway. The kernel
// ends a connection after `silence`, and ZeroMQ makes a new one.
zmq::socket_t OpenReconnectingSocket(zmq::context_t* context, zmq::socket_type type,
                                     absl::Duration silence);

// Returns the TCP port that `socket` has bound last.
int BoundPort(const zmq::socket_t& socket);

// What a newcomer must know.
struct Pass {
  std::string word;      // at most 32 characters if there is a secret
  std::string secret{};  // empty, or accepted by CheckNetwork
};

// The word of meetings, at which workers of all eras are welcome.
inline constexpr char kMeetingWord[] = "meeting";

// Opens the door of all sockets of `context` that listen. It must exist before they do. When it has
// been closed, nobody comes in any more.
zmq::socket_t OpenDoor(zmq::context_t* context);

// Answers whoever stands at the door, and lets in who has `pass`. Call this when `door` can be
// read.
void AnswerDoor(zmq::socket_t* door, const Pass& pass);

// The same for any mechanism. `admits` gets the last of the newcomer's credentials
// (https://rfc.zeromq.org/spec/27).
void AdmitIf(zmq::socket_t* door, const std::function<bool(const std::string&)>& admits);

// Has `socket` ask newcomers for the pass, or show it where it connects. Call this before.
void AskForPass(zmq::socket_t* socket, const Pass& pass);
void ShowPass(zmq::socket_t* socket, const Pass& pass);

// Returns a socket that tells what happens to the connections of `socket`: those of ZeroMQ's events
// (ZMQ_EVENT_...) that are in `kinds`. Another call with other kinds replaces it.
zmq::socket_t WatchSocket(zmq::context_t* context, zmq::socket_t* socket, int kinds);

// Closes a socket and what WatchSocket has returned for it. If only `watch` were closed, ZeroMQ's
// own thread would wait for ever until somebody reads its next event.
void CloseWatched(zmq::socket_t* socket, zmq::socket_t* watch);

struct SocketEvent {
  int kind = 0;
  int value = 0;        // mostly the connection's descriptor
  std::string address;  // where the socket has connected or listens, such as "tcp://10.0.0.7:4711"
};

// Reads an event from such a socket, and waits for one if there is none.
SocketEvent ReadEvent(zmq::socket_t* watch);

}  // namespace starling

#endif  // COMM_PROCESSES_SOCKETS_H_
