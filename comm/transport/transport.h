// Carries the messages of one worker to and from workers in other processes, over ZeroMQ.
//
// A worker has one socket at which it listens, and one that sends, with a connection to each worker
// that has got a message. Received messages are matched by a Mailbox, as those between threads are.
// A large message is sent from where it lies. ZeroMQ says when it needs the buffer no more. In a
// paired exchange it may first wait for its receiver (flow_control.h).
//
// Both sockets need the pass that the run's workers share (sockets.h). Whoever lacks it gets no
// message in. Without a secret the messages are not encrypted, and each connection shows a ticket
// (tickets.h).
//
// An exchange is overdue only when no byte has moved for as long as its patience. The kernel's
// counters tell that (connection_watch.h). A message of kProgressStream counts too, and is dropped.
//
// Between sites, small messages have a connection to themselves. Large ones are striped over as
// many others as the round trip calls for (StreamsFor).
#ifndef COMM_TRANSPORT_TRANSPORT_H_
#define COMM_TRANSPORT_TRANSPORT_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/exchanging.h"
#include "comm/mailbox.h"
#include "comm/processes/connection_watch.h"
#include "comm/processes/network.h"
#include "comm/processes/sockets.h"
#include "comm/transport/flow_control.h"
#include "comm/transport/tickets.h"
#include "zmq.hpp"

namespace starling {

// Thread-safe.
class TcpTransport {
 public:
  // For worker number `worker` of `workers`. A thread of the transport calls `lost` if another
  // worker cannot be reached any more, unless Abort comes within the next seconds. It calls
  // `advanced`, which may be null, while a slow transfer of this worker advances.
  TcpTransport(int worker, int workers, std::function<void(int worker)> lost, Network network = {},
               std::function<void()> advanced = nullptr);
  ~TcpTransport();  // Calls Stop.

  // Listens at this machine's address `host`, at `port` or one that the system picks, for
  // workers that know `word`. Returns where that is, or UNAVAILABLE with the system's error.
  // Nothing may be posted before SetAddresses was called, too.
  absl::StatusOr<std::string> Listen(const std::string& host, const std::string& word,
                                     int port = 0);

  // For workers that have no group to tell them of failures. Call it before Listen, which then
  // takes over `listener`, a listening socket. `lost` is called at once, also for a process that
  // answers no heartbeat for `patience`.
  void StandAlone(int listener, absl::Duration patience);

  // For a tunnel, whose round trip the kernel does not see. Call it before Listen.
  void FixStripes(int stripes);

  // Connects now, and not with the first message, so that `lost` hears of `worker` in any case.
  void Connect(int worker);

  // Says where each worker listens. A worker that does not take part has no address.
  void SetAddresses(std::vector<std::string> addresses);
  bool Reaches(int worker) const { return !addresses_[worker].empty(); }

  // Begins an exchange of this worker, which then belongs to the mailbox like any other.
  void Post(const std::shared_ptr<Exchanging>& exchange);

  // Frees the buffers of its sends, before the mailbox cancels it. If the network still holds one
  // when the exchange is overdue, this aborts the transport.
  void Withdraw(Exchanging* exchange);
  Mailbox* mailbox() { return &mailbox_; }

  // Returns when a transfer has last advanced. The mailbox's progress counts heartbeats too.
  std::chrono::steady_clock::time_point last_transfer() const { return last_transfer_; }

  // Ends all waiting, now and later, with ABORTED. Only the first reason counts. What has not been
  // sent yet is dropped, so that all buffers become free.
  void Abort(const absl::Status& reason);

  // Ends the thread, so that nothing is received and `lost` is not called any more.
  void Stop();

  // Aborts, stops and closes all sockets. Exchanges may still be posted, and fail.
  void Close();

 private:
  // A message whose buffer ZeroMQ reads.
  struct Lent {
    TcpTransport* transport;
    std::shared_ptr<Exchanging> exchange;
    int index;
    std::atomic<int64_t> pieces;  // that ZeroMQ still has
  };
  // A striped message of which some pieces have come.
  struct Assembly {
    zmq::message_t elements;
    int64_t missing_bytes = 0;
  };
  struct Peer {
    uint32_t connected = 0;  // a bit for each stream
    int stripes = 8;         // until the round trip is known
    int last_stripe = 0;
    bool is_measured = false;
  };
  struct Outgoing {
    std::string address;
    ConnectionWatch watch;
  };

  std::string NameOf(int to, int stream);  // Connects if need be, under out_mutex_.
  void SendFrames(int to, bool is_stripe, zmq::message_t header, zmq::message_t elements);
  void Carry(const std::shared_ptr<Exchanging>& exchange, int index);
  static void GiveBack(void* data, void* lent);
  void Wake();

  // These are the thread's.
  void Loop();
  void AnswerNewcomer();
  void TakeMessage();
  void OnReady(int worker, const MessageKey& key);
  void TakeBack();
  void OnOutEvent();
  void OnInEvent();
  void LookAtConnections();
  void Suspect(const std::string& address);
  void NoteRoundTrip(const std::string& address, absl::Duration round_trip);

  const int worker_;
  const std::function<void(int)> lost_;
  const Network network_;
  const std::function<void()> advanced_;
  std::atomic<std::chrono::steady_clock::time_point> last_transfer_{
      std::chrono::steady_clock::time_point()};
  Mailbox mailbox_;
  Pass pass_;
  std::optional<Tickets> tickets_;  // if the pass has no secret
  int listener_ = -1;
  bool has_fixed_stripes_ = false;
  std::optional<absl::Duration> heartbeat_;  // if it stands alone
  std::atomic<int64_t> striped_{0};          // numbers the messages that are cut into pieces
  std::vector<std::string> addresses_;       // by worker

  std::mutex flow_mutex_;
  FlowControl flow_;

  int wake_ = -1;  // an eventfd that wakes the thread for what follows
  std::mutex returned_mutex_;
  std::vector<std::unique_ptr<Lent>> returned_;  // whose buffers are free again
  bool stop_ = false, closed_ = false;

  zmq::context_t context_;
  zmq::socket_t in_;         // gets the messages
  zmq::socket_t door_;       // is asked who may come in
  zmq::socket_t events_;     // tells what happens to the connections of out_
  zmq::socket_t in_events_;  // and to those of in_

  // Only the thread uses these.
  std::map<int, Outgoing> outgoing_;                        // by descriptor
  std::map<int, ConnectionWatch> incoming_;                 // the same
  std::map<std::pair<int, int64_t>, Assembly> assemblies_;  // by sender and number
  std::optional<int> suspect_;                              // a worker that cannot be reached
  std::chrono::steady_clock::time_point report_at_;         // when `lost` hears of it

  std::mutex out_mutex_;  // guards what follows
  zmq::socket_t out_;     // closed by an abort
  bool aborted_ = false;
  std::vector<Peer> peers_;

  std::thread thread_;
};

// An exchange that was posted to a transport, as its worker sees it.
class TcpWork final : public Work {
 public:
  TcpWork(TcpTransport* transport, ComputeSlots* slots, const std::shared_ptr<Exchanging>& exchange)
      : transport_(transport),
        exchange_(exchange.get()),
        work_(transport->mailbox(), slots, exchange) {}
  ~TcpWork() override { transport_->Withdraw(exchange_); }

  bool Done() override { return work_.Done(); }
  absl::Status Wait() override { return work_.Wait(); }
  absl::Span<const Arrival> arrivals() const override { return work_.arrivals(); }
  std::string Missing() const override { return work_.Missing(); }

 private:
  TcpTransport* transport_;
  Exchanging* exchange_;
  MailboxWork work_;
};

}  // namespace starling

#endif  // COMM_TRANSPORT_TRANSPORT_H_
