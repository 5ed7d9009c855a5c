#include "comm/processes/control_channel.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "comm/processes/lost_lead.h"
#include "comm/processes/names.h"
#include "comm/processes/sockets.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr size_t kMaxMessage = 64 << 20;
constexpr size_t kCurveOverhead = 64;        // what CURVE adds to a frame, rounded up
constexpr int kFarewellMilliseconds = 2000;  // how long a process that leaves still sends
constexpr int kNobody = -1;
constexpr char kAnywhere[] = "0.0.0.0";  // all addresses of this machine

// What a message is.
enum Kind : int32_t {
  kHello,     // the first message to the lead, with the name of its sender
  kWelcome,   // the lead's first message, with its name: everybody has come
  kRefusal,   // the same, if somebody has not come: the lead's error
  kMessage,   // somebody has called Send
  kFarewell,  // the last one: its sender has called Close
};

// A try to reach the lead at one of its addresses.
struct Way {
  zmq::socket_t socket, watch;

  Way(zmq::context_t* context, const Network& network, const std::string& word,
      const std::string& place)
      : socket(OpenSocket(context, zmq::socket_type::dealer, network.silence)) {
    socket.set(zmq::sockopt::linger, 0);
    ShowPass(&socket, {word, network.secret});
    watch = WatchSocket(context, &socket, ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED);
    socket.connect(place);
  }
  ~Way() { CloseWatched(&socket, &watch); }
};

using SteadyClock = std::chrono::steady_clock;

int MillisecondsUntil(SteadyClock::time_point end) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - SteadyClock::now());
  return static_cast<int>(std::clamp<int64_t>(left.count(), 0, INT_MAX));
}

SteadyClock::time_point EndOfPatience(absl::Duration patience) {
  constexpr absl::Duration kCentury = absl::Hours(1 << 20);  // so that the sum cannot overflow
  return SteadyClock::now() + absl::ToChronoNanoseconds(std::min(patience, kCentury));
}

absl::Status SystemError(int error) {
  return absl::UnavailableError(absl::StrCat("control channel: ", zmq_strerror(error)));
}

}  // namespace

absl::StatusOr<std::unique_ptr<ControlChannel>> ControlChannel::Open(const std::string& host,
                                                                     int port,
                                                                     const std::string& word,
                                                                     int processes,
                                                                     const Network& network) {
  try {
    std::unique_ptr<ControlChannel> channel(new ControlChannel(0, processes, network));
    channel->word_ = word;
    channel->door_ = OpenDoor(&channel->context_);
    zmq::socket_t& socket = channel->socket_;
    socket = OpenSocket(&channel->context_, zmq::socket_type::router, network.silence);
    socket.set(zmq::sockopt::linger, kFarewellMilliseconds);
    socket.set(zmq::sockopt::router_mandatory, true);
    socket.set(zmq::sockopt::backlog, SOMAXCONN);
    socket.set(zmq::sockopt::maxmsgsize, static_cast<int64_t>(kMaxMessage + kCurveOverhead));
    AskForPass(&socket, {word, network.secret});
    channel->watch_ =
        WatchSocket(&channel->context_, &socket, ZMQ_EVENT_LISTENING | ZMQ_EVENT_ACCEPT_FAILED);
    socket.bind(absl::StrCat("tcp://", host, ":", port));
    channel->listener_ = ReadEvent(&channel->watch_).value;
    const std::string place = socket.get(zmq::sockopt::last_endpoint);  // tcp://0.0.0.0:34567
    channel->address_ =
        absl::StrCat(word, " ", processes, " ", place.substr(place.rfind(':') + 1), " ",
                     host == kAnywhere ? absl::StrJoin(OwnAddresses(), " ") : host);
    return channel;
  } catch (const zmq::error_t& error) {
    if (error.num() == EADDRINUSE) {
      return absl::UnavailableError(
          absl::StrCat("port ", port, " of ", host, " is taken by another program or run"));
    }
    if (error.num() == EADDRNOTAVAIL) {
      return absl::InvalidArgumentError(
          absl::StrCat(host, " is no address of this machine, where process 0 runs; it has ",
                       absl::StrJoin(OwnAddresses(), ", ")));
    }
    return SystemError(error.num());
  }
}

absl::StatusOr<std::unique_ptr<ControlChannel>> ControlChannel::Listen(int processes,
                                                                       const Network& network) {
  ASSIGN_OR_RETURN(const std::string word, RandomWord());
  return Open(kAnywhere, 0, word, processes, network);
}

absl::StatusOr<std::unique_ptr<ControlChannel>> ControlChannel::ListenAt(const std::string& host,
                                                                         int port,
                                                                         const std::string& word,
                                                                         int processes,
                                                                         const Network& network) {
  ASSIGN_OR_RETURN(const std::string at, NumericAddress(host));
  return Open(at, port, word, processes, network);
}

absl::StatusOr<std::string> ControlChannel::KnownAddress(const std::string& host, int port,
                                                         const std::string& word, int processes) {
  ASSIGN_OR_RETURN(const std::string at, NumericAddress(host));
  return absl::StrCat(word, " ", processes, " ", port, " ", at);
}

ControlChannel::ControlChannel(int process, int processes, Network network)
    : process_(process), network_(std::move(network)), peers_(processes) {
  queue_ = zmq::socket_t(context_, zmq::socket_type::pull);
  queue_.set(zmq::sockopt::rcvhwm, 0);
  queue_.bind("inproc://queue");
  to_queue_ = zmq::socket_t(context_, zmq::socket_type::push);
  to_queue_.set(zmq::sockopt::sndhwm, 0);
  to_queue_.connect("inproc://queue");
}

absl::StatusOr<std::unique_ptr<ControlChannel>> ControlChannel::Join(
    const std::string& address, int process, absl::Duration patience, const Network& network,
    const std::function<bool()>& is_wanted) {
  const auto end = EndOfPatience(patience);
  const std::vector<std::string> words = absl::StrSplit(address, ' ');
  int processes = 0, port = 0;
  if (words.size() < 4 || !absl::SimpleAtoi(words[1], &processes) ||
      !absl::SimpleAtoi(words[2], &port)) {
    return absl::InvalidArgumentError(
        absl::StrCat("control channel: \"", address, "\" is not the address of a coordinator"));
  }
  const std::vector<std::string> hosts(words.begin() + 3, words.end());
  bool was_turned_away = false;
  try {
    std::unique_ptr<ControlChannel> channel(new ControlChannel(process, processes, network));
    // Some addresses cannot be reached from here, and at some another run may listen. So this tries
    // all at once, and takes the first at which the word is right.
    std::vector<std::unique_ptr<Way>> ways;
    std::vector<zmq_pollitem_t> items;
    for (const std::string& host : hosts) {
      ways.push_back(std::make_unique<Way>(&channel->context_, network, words[0],
                                           absl::StrCat("tcp://", host, ":", port)));
      items.push_back({ways.back()->watch.handle(), 0, ZMQ_POLLIN, 0});
    }
    while (SteadyClock::now() < end && (!is_wanted || is_wanted())) {
      const int wait = std::min(MillisecondsUntil(end), 100);
      if (zmq_poll(items.data(), static_cast<int>(items.size()), wait) <= 0) continue;
      for (size_t i = 0; i < items.size(); ++i) {
        if (items[i].revents == 0) continue;
        if (ReadEvent(&ways[i]->watch).kind != ZMQ_EVENT_HANDSHAKE_SUCCEEDED) {
          was_turned_away = true;
          continue;
        }
        channel->lead_host_ = hosts[i];
        channel->socket_ = std::move(ways[i]->socket);
        channel->socket_.set(zmq::sockopt::linger, kFarewellMilliseconds);
        channel->watch_ = std::move(ways[i]->watch);
        channel->Tell(0, kHello, zmq::message_t(ThisProcess()));
        return channel;
      }
    }
  } catch (const zmq::error_t& error) {
    return SystemError(error.num());
  }
  return LostLeadError(absl::StrCat(
      "process ", process, " (", ThisProcess(), ") cannot reach process 0 at port ", port, " of ",
      absl::StrJoin(hosts, ", "),
      was_turned_away ? "; what listens there hangs up, as a run with another secret does"
                      : "; the nodes must be able to open TCP connections to each other"));
}

absl::Status ControlChannel::Start(Events events, absl::Duration patience) {
  events_ = std::move(events);
  try {
    RETURN_IF_ERROR(process_ == 0 ? AwaitOthers(patience) : AwaitWelcome(patience));
  } catch (const zmq::error_t& error) {
    return SystemError(error.num());
  }
  thread_ = std::thread([this] { Loop(); });
  return absl::OkStatus();
}

absl::Status ControlChannel::AwaitOthers(absl::Duration patience) {
  const auto end = EndOfPatience(patience);
  zmq_pollitem_t items[] = {{door_.handle(), 0, ZMQ_POLLIN, 0},
                            {socket_.handle(), 0, ZMQ_POLLIN, 0},
                            {watch_.handle(), 0, ZMQ_POLLIN, 0}};
  absl::Status problem;
  std::vector<int> absent;
  for (int i = 1; i < processes(); ++i) absent.push_back(i);
  while (!absent.empty() && problem.ok()) {
    if (SteadyClock::now() >= end) {
      problem = absl::DeadlineExceededError(absl::StrCat(
          "control channel: of ", processes(), " processes these have not come within ",
          absl::FormatDuration(patience), ": ", absl::StrJoin(absent, ", ")));
    }
    if (zmq_poll(items, 3, MillisecondsUntil(end)) <= 0) continue;
    if (items[0].revents != 0) AnswerDoor(&door_, {word_, network_.secret});
    Message message;
    if (items[1].revents != 0 && Read(&message) && message.kind == kHello) {
      Meet(message);
      absent.erase(std::remove(absent.begin(), absent.end(), message.process), absent.end());
    }
    if (items[2].revents != 0) {
      const int error = ReadEvent(&watch_).value;  // why nobody could be let in
      if (error == EMFILE || error == ENFILE) problem = SystemError(error);
    }
  }
  if (problem.ok()) {
    ShutDoor();
    return absl::OkStatus();
  }
  for (int i = 1; i < processes(); ++i) {
    if (peers_[i].connection < 0) continue;
    Tell(i, kRefusal, zmq::message_t(problem.message().data(), problem.message().size()));
  }
  return problem;
}

absl::Status ControlChannel::AwaitWelcome(absl::Duration patience) {
  // The lead's patience ends first, because it began to wait before it let this process in.
  const auto end = EndOfPatience(patience + absl::Seconds(2));
  zmq_pollitem_t items[] = {{socket_.handle(), 0, ZMQ_POLLIN, 0},
                            {watch_.handle(), 0, ZMQ_POLLIN, 0}};
  while (zmq_poll(items, 2, MillisecondsUntil(end)) < 0) {  // A signal has come.
  }
  Message message;
  if (!Read(&message)) {
    return LostLeadError(absl::StrCat("process 0 has ended while process ", process_, " (",
                                      ThisProcess(), ") waited for the others"));
  }
  if (message.kind != kWelcome) return absl::DeadlineExceededError(message.text.to_string());
  Meet(message);
  return absl::OkStatus();
}

void ControlChannel::ShutDoor() {
  door_.close();
  // ZeroMQ ends its connections when it ceases to listen. So the system drops what still comes to
  // the port.
  sock_filter drop{BPF_RET | BPF_K, 0, 0, 0};
  const sock_fprog filter{1, &drop};
  if (setsockopt(listener_, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof(filter)) != 0) {
    // Current kernels let only root filter TCP. No system sends with this TTL by default.
    const int least_ttl = 255;
    setsockopt(listener_, IPPROTO_IP, IP_MINTTL, &least_ttl, sizeof(least_ttl));
  }
  watch_ = WatchSocket(&context_, &socket_, ZMQ_EVENT_DISCONNECTED);
}

void ControlChannel::Meet(const Message& message) {
  Peer& peer = peers_[message.process];
  if (peer.copy >= 0) close(peer.copy);  // It was started again.
  peer.route = message.route;
  peer.who = message.text.to_string();
  peer.connection = zmq_msg_get(message.text.handle(), ZMQ_SRCFD);
  peer.copy = fcntl(peer.connection, F_DUPFD_CLOEXEC, 0);
  peer.watch = ConnectionWatch(peer.copy);
}

bool ControlChannel::Read(Message* message) {
  std::vector<zmq::message_t> frames;
  do {
    if (!socket_.recv(frames.emplace_back(), zmq::recv_flags::dontwait)) return false;
  } while (frames.back().more());
  const size_t head = process_ == 0 ? 1 : 0;  // The lead's socket puts the connection's name first.
  if (frames.size() != head + 2 || frames[head].size() != sizeof(Head)) return true;
  const Head* said = frames[head].data<Head>();
  if (said->process < 0 || said->process >= processes()) return true;
  message->process = said->process;
  message->kind = said->kind;
  if (process_ == 0) message->route = frames[0].to_string();
  message->text = std::move(frames[head + 1]);
  return true;
}

bool ControlChannel::Tell(int to, int32_t kind, zmq::message_t text) {
  const std::string& route = peers_[to].route;
  if (process_ == 0 &&
      zmq_send(socket_.handle(), route.data(), route.size(), ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0) {
    return false;
  }
  const Head head{process_, kind};
  socket_.send(zmq::buffer(&head, sizeof(head)), zmq::send_flags::sndmore);
  socket_.send(std::move(text), zmq::send_flags::none);
  return true;
}

void ControlChannel::Loop() {
  for (int i = 1; process_ == 0 && i < processes(); ++i) {
    // Who came early may have gone again.
    if (!Tell(i, kWelcome, zmq::message_t(ThisProcess()))) Lose(i);
  }
  zmq_pollitem_t items[] = {{queue_.handle(), 0, ZMQ_POLLIN, 0},
                            {socket_.handle(), 0, ZMQ_POLLIN, 0},
                            {watch_.handle(), 0, ZMQ_POLLIN, 0}};
  auto next_look = SteadyClock::now();
  while (process_ == 0 || peers_[0].connection >= 0) {
    if (SteadyClock::now() >= next_look) {
      next_look = SteadyClock::now() + ConnectionWatch::kInterval;
      LookForSilence();
      continue;
    }
    if (zmq_poll(items, 3, MillisecondsUntil(next_look)) <= 0) continue;
    if (items[1].revents != 0) Receive();
    if (items[2].revents != 0) {
      const int connection = ReadEvent(&watch_).value;
      for (int i = 0; i < processes(); ++i) {
        if (peers_[i].connection == connection) Lose(i);
      }
    }
    if (items[0].revents != 0 && !SendQueued()) return;
  }
  socket_.set(zmq::sockopt::linger, 0);
  CloseWatched(&socket_, &watch_);  // or it would look for the lead
}

bool ControlChannel::Receive() {
  Message message;
  if (!Read(&message)) return false;
  if (message.kind == kFarewell) peers_[message.process].leaving = true;
  if (message.kind == kMessage && events_.message) {
    events_.message(message.process, message.text.to_string());
  }
  return true;
}

bool ControlChannel::SendQueued() {
  zmq::message_t head, text;
  if (!queue_.recv(head, zmq::recv_flags::dontwait)) return true;
  (void)queue_.recv(text);
  const int to = head.data<Head>()->process;
  if (to != kNobody) {
    if (peers_[to].connection >= 0 && !Tell(to, kMessage, std::move(text))) Lose(to);
    return true;
  }
  for (int i = 0; i < processes(); ++i) {
    if (peers_[i].connection >= 0) Tell(i, kFarewell, zmq::message_t());
  }
  return false;
}

void ControlChannel::LookForSilence() {
  for (int i = 0; i < processes(); ++i) {
    Peer& peer = peers_[i];
    if (peer.connection < 0 || peer.watch.Look().quiet < network_.silence) continue;
    shutdown(peer.copy, SHUT_RDWR);  // ZeroMQ then drops the connection too.
    Lose(i, /*is_silent=*/true);
  }
}

void ControlChannel::Lose(int process, bool is_silent) {
  Peer& peer = peers_[process];
  // A dead process has its connection closed by its system. If that is silent, too, ours has closed
  // the connection after asking, or sending, in vain.
  tcp_info info{};
  socklen_t size = sizeof(info);
  getsockopt(peer.copy, IPPROTO_TCP, TCP_INFO, &info, &size);
  const bool silent = is_silent || (info.tcpi_state == TCP_CLOSE &&
                                    (info.tcpi_probes > 0 || info.tcpi_retransmits > 0));
  close(std::exchange(peer.copy, -1));
  peer.connection = -1;
  while (Receive()) {  // What it has sent before still counts.
  }
  if (peer.leaving || !events_.lost) return;
  events_.lost(process, peer.who,
               silent ? "does not answer any more: its machine or its network is down"
                      : "has died: it was killed or crashed");
}

void ControlChannel::Send(int to, absl::string_view message) {
  CHECK(to != process_ && (to == 0 || process_ == 0) && message.size() <= kMaxMessage);
  Queue(to, message);
}

void ControlChannel::Queue(int to, absl::string_view message) {
  std::lock_guard<std::mutex> lock(mutex_);
  if (closing_) return;
  closing_ = to == kNobody;
  const Head head{to, kMessage};
  to_queue_.send(zmq::buffer(&head, sizeof(head)), zmq::send_flags::sndmore);
  to_queue_.send(zmq::message_t(message.data(), message.size()), zmq::send_flags::none);
}

void ControlChannel::SendToAll(absl::string_view message) {
  const int last = process_ == 0 ? processes() - 1 : 0;
  for (int to = process_ == 0 ? 1 : 0; to <= last; ++to) Send(to, message);
}

void ControlChannel::Close() {
  Queue(kNobody, "");
  if (thread_.joinable()) thread_.join();
  CloseWatched(&socket_, &watch_);
  for (zmq::socket_t* socket : {&door_, &queue_, &to_queue_}) socket->close();
  context_.close();  // This waits until the farewell has been sent.
  for (Peer& peer : peers_) {
    if (peer.copy >= 0) close(std::exchange(peer.copy, -1));
  }
}

ControlChannel::~ControlChannel() { Close(); }

}  // namespace starling
