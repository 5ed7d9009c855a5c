// The control channel carries small messages between the processes of one run, beside the traffic
// of training. Messages arrive while workers compute. If a process dies, the others notice it at
// once, because the system closes its connection. If its machine or its network goes down, they
// notice it after the Network's `silence`.
//
// Process 0 is the lead. All others have a TCP connection to the lead, and to nobody else.
//
//   lead:    Listen(processes), whose address() somebody must tell to the others
//   others:  Join(address, process)
//   all:     Start(events), Send(...), Close()
//
// The lead listens on a port that the system picks, and lets in only processes that know the word
// in its address. Once all have come, the port answers nobody. With ListenAt the lead listens where
// everybody expects it.
#ifndef COMM_PROCESSES_CONTROL_CHANNEL_H_
#define COMM_PROCESSES_CONTROL_CHANNEL_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "comm/processes/connection_watch.h"
#include "comm/processes/network.h"
#include "zmq.hpp"

namespace starling {

class ControlChannel {
 public:
  // The channel's own thread calls these functions, one at a time. They may call Send.
  struct Events {
    std::function<void(int from, std::string message)> message;

    // `process` has gone without calling Close. `who` names its host and process number, and `how`
    // says what is known about its end, such as "has died: it was killed or crashed". The lead
    // hears of every process, the others only of the lead.
    std::function<void(int process, std::string who, std::string how)> lost;
  };

  // Makes the channel of the lead of `processes` processes. Returns the system's errors.
  static absl::StatusOr<std::unique_ptr<ControlChannel>> Listen(int processes,
                                                                const Network& network = {});

  // Does the same for processes to which nobody can tell an address. The lead listens only at
  // `port` of this machine's address `host`, where the others Join it at their KnownAddress. With
  // port 0 the system picks one. Whoever can reach the port and knows `word`, of 1 to 255
  // characters without spaces, may join. Returns INVALID_ARGUMENT if this machine has no such
  // address, and UNAVAILABLE if the port is taken.
  static absl::StatusOr<std::unique_ptr<ControlChannel>> ListenAt(const std::string& host, int port,
                                                                  const std::string& word,
                                                                  int processes,
                                                                  const Network& network = {});

  // Returns the address at which to Join a lead that listens there. Returns INVALID_ARGUMENT if no
  // name server knows `host`.
  static absl::StatusOr<std::string> KnownAddress(const std::string& host, int port,
                                                  const std::string& word, int processes);

  // Returns where the lead can be reached, as one line without spaces at its ends.
  const std::string& address() const { return address_; }

  // Makes the channel of process number `process`, which is not 0. Waits until the lead has called
  // Start. Returns a LostLeadError if nobody lets it in at any of the lead's addresses, or if
  // `is_wanted`, which is asked ten times a second, returns false before.
  static absl::StatusOr<std::unique_ptr<ControlChannel>> Join(
      const std::string& address, int process, absl::Duration patience, const Network& network = {},
      const std::function<bool()>& is_wanted = nullptr);

  ~ControlChannel();  // Calls Close.

  // Returns the address at which this process has reached the lead, such as "10.0.0.1". It is empty
  // in the lead.
  const std::string& lead_host() const { return lead_host_; }

  int process() const { return process_; }
  int processes() const { return static_cast<int>(peers_.size()); }

  // Waits until all processes have joined, and begins to deliver messages. If some have not come
  // when the lead has waited for `patience`, returns DEADLINE_EXCEEDED with their names in all
  // processes. Returns a LostLeadError if the lead goes meanwhile.
  absl::Status Start(Events events, absl::Duration patience);

  // Sends a message of at most 64 MiB to process `to`. Either that process or this one must be the
  // lead. Any thread may call this, and it returns at once: the channel queues what the connection
  // does not take yet. A message to a process that has gone is dropped.
  void Send(int to, absl::string_view message);

  // Sends to everyone that this process has a connection to.
  void SendToAll(absl::string_view message);

  // Sends what is queued, for two seconds at most, and leaves. No event comes afterwards. An event
  // must not call this.
  void Close();

 private:
  // The first frame of a message says what the second one, its text, is.
  struct Head {
    int32_t process;  // who sends it; in the queue: who gets it
    int32_t kind;
  };

  struct Message {
    int process = 0;
    int32_t kind = -1;
    std::string route;  // in the lead: the connection by which it came
    zmq::message_t text;
  };

  struct Peer {
    int connection = -1;  // ZeroMQ's descriptor, or -1 if there is no connection
    int copy = -1;        // a descriptor of our own, which still tells why the connection has ended
    ConnectionWatch watch;
    std::string route, who;
    bool leaving = false;  // whether it has called Close
  };

  ControlChannel(int process, int processes, Network network);

  // Makes a lead that listens at `port` of the numeric address `host`.
  static absl::StatusOr<std::unique_ptr<ControlChannel>> Open(const std::string& host, int port,
                                                              const std::string& word,
                                                              int processes,
                                                              const Network& network);
  absl::Status AwaitOthers(absl::Duration patience);
  absl::Status AwaitWelcome(absl::Duration patience);
  void ShutDoor();
  void Meet(const Message& message);

  // Reads a message, which gets no kind if it makes no sense. Returns false if none has come.
  bool Read(Message* message);

  // Returns false if the lead has no connection to that process any more.
  bool Tell(int to, int32_t kind, zmq::message_t text);

  void Queue(int to, absl::string_view message);

  // These are the thread's. They return false if there was nothing to receive, and if this process
  // leaves.
  void Loop();
  bool Receive();
  bool SendQueued();
  void LookForSilence();
  void Lose(int process, bool is_silent = false);

  const int process_;
  const Network network_;
  std::string address_, word_, lead_host_;
  Events events_;
  std::thread thread_;
  std::vector<Peer> peers_;  // by process

  zmq::context_t context_;
  zmq::socket_t socket_;  // has the connections
  zmq::socket_t watch_;   // tells what happens to them
  zmq::socket_t door_;    // in the lead, until all have come
  int listener_ = -1;     // the descriptor at which ZeroMQ listens
  zmq::socket_t queue_;   // the thread reads here what others want to send

  std::mutex mutex_;  // guards what follows
  zmq::socket_t to_queue_;
  bool closing_ = false;
};

}  // namespace starling

#endif  // COMM_PROCESSES_CONTROL_CHANNEL_H_
