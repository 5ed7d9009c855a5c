#include "comm/transport/transport.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "comm/streams.h"
#include "glog/logging.h"

namespace starling {
namespace {

// Up to here a copy costs less than to hear from ZeroMQ that the buffer is free.
constexpr int64_t kCopied = 64 << 10;

// What goes out before its receivers are ready. It keeps a link of 300 Mbit/s busy for 100 ms.
constexpr int64_t kEarlyBytes = 4 << 20;

// A message between sites is encrypted piece by piece. Several streams get short pieces, so that
// even a small bucket uses them all.
constexpr int64_t kStripeBytes = 256 << 10, kPieceBytes = 4 << 20;

// How long after a connection has ended that is the news. The group of processes mostly knows the
// reason before.
absl::Duration WaitForReason(absl::Duration silence) {
  return std::max(absl::Seconds(2), silence / 8);
}

// The first frame of a message. The second one holds its elements.
struct Header {
  int64_t round;
  int32_t from, bucket;
  uint16_t stream, part, type;
  uint16_t ready;  // If not 0, this only says that `from` has begun to receive this key.
};

// The first frame of a piece of a message.
struct PieceHeader {
  Header header;
  int64_t number, offset, bytes;  // `bytes` of the whole message
};

Header HeaderOf(int from, const MessageKey& key, DType type, bool ready) {
  return {key.round, from, key.bucket, key.stream, key.part, static_cast<uint16_t>(type), ready};
}

template <typename T>
zmq::message_t FrameOf(const T& header) {
  return {&header, sizeof(header)};
}

// Both ends of a message come to the same answer.
bool IsFlowControlled(const Exchanging& exchange, const Buffer& message) {
  return exchange.paired && message.bytes() > kCopied;
}

// A message that has come, as an exchange of the worker that has sent it.
struct Arrived {
  zmq::message_t elements;
  std::optional<Exchanging> exchange;
};

// ZeroMQ takes times as an int, which holds 24 days.
int ZmqMilliseconds(absl::Duration time) {
  return static_cast<int>(std::min<int64_t>(absl::ToInt64Milliseconds(time), INT_MAX));
}

// Opens a socket of one of these workers.
zmq::socket_t Open(zmq::context_t* context, zmq::socket_type type, absl::Duration silence) {
  zmq::socket_t socket = OpenSocket(context, type, silence);
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::reconnect_ivl, -1);  // The messages under way would be missing.
  socket.set(zmq::sockopt::connect_timeout, ZmqMilliseconds(silence));
  return socket;
}

}  // namespace

TcpTransport::TcpTransport(int worker, int workers, std::function<void(int)> lost, Network network,
                           std::function<void()> advanced)
    : worker_(worker),
      lost_(std::move(lost)),
      network_(std::move(network)),
      advanced_(std::move(advanced)),
      mailbox_(workers),
      flow_(kEarlyBytes),
      peers_(workers) {}

TcpTransport::~TcpTransport() {
  Close();
  if (wake_ >= 0) close(wake_);
}

void TcpTransport::Close() {
  Stop();
  Abort(absl::AbortedError("the connections are closed"));
  events_.close();
  CloseWatched(&in_, &in_events_);
  door_.close();
  context_.close();  // Until then ZeroMQ may call GiveBack.
  {
    std::lock_guard<std::mutex> lock(returned_mutex_);
    closed_ = true;
  }
  TakeBack();
}

void TcpTransport::StandAlone(int listener, absl::Duration patience) {
  listener_ = listener;
  heartbeat_ = patience;
}

void TcpTransport::FixStripes(int stripes) {
  has_fixed_stripes_ = true;
  for (Peer& peer : peers_) peer.stripes = stripes;
}

absl::StatusOr<std::string> TcpTransport::Listen(const std::string& host, const std::string& word,
                                                 int port) {
  pass_ = {word, network_.secret};
  if (network_.secret.empty()) tickets_.emplace(word, worker_);
  wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  try {
    door_ = OpenDoor(&context_);
    in_ = Open(&context_, zmq::socket_type::dealer, network_.silence);
    if (tickets_) {
      in_.set(zmq::sockopt::plain_server, 1);  // A ticket takes the place of the password.
    } else {
      AskForPass(&in_, pass_);
    }
    in_events_ = WatchSocket(&context_, &in_, ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED);
    if (listener_ >= 0) in_.set(zmq::sockopt::use_fd, listener_);
    in_.bind(absl::StrCat("tcp://", host, ":", port));
    std::lock_guard<std::mutex> lock(out_mutex_);  // Another worker may end the run already.
    out_ = Open(&context_, zmq::socket_type::router, network_.silence);
    if (!tickets_) ShowPass(&out_, pass_);
    events_ = WatchSocket(&context_, &out_,
                          ZMQ_EVENT_CONNECTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CLOSED);
  } catch (const zmq::error_t& error) {
    return absl::UnavailableError(absl::StrCat("worker ", worker_, " cannot listen at ", host,
                                               port > 0 ? absl::StrCat(":", port) : "", ": ",
                                               error.what()));
  }
  thread_ = std::thread([this] { Loop(); });
  return in_.get(zmq::sockopt::last_endpoint);
}

void TcpTransport::Post(const std::shared_ptr<Exchanging>& exchange) {
  const int sends = static_cast<int>(exchange->sends.size());
  exchange->carried = true;
  exchange->busy = sends;  // Nobody else knows the exchange yet.
  // Notices go first, so that they do not queue behind this exchange's messages.
  for (const Receive& receive : exchange->receives) {
    if (!IsFlowControlled(*exchange, receive.into)) continue;
    if (receive.from == kAnyone || !Reaches(receive.from)) continue;
    SendFrames(receive.from, /*is_stripe=*/false,
               FrameOf(HeaderOf(worker_, receive.key, receive.into.type, /*ready=*/true)), {});
  }
  for (int i = 0; i < sends; ++i) {
    if (IsFlowControlled(*exchange, exchange->sends[i].data)) {
      std::lock_guard<std::mutex> lock(flow_mutex_);
      if (!flow_.Admit({exchange, i})) continue;
    }
    Carry(exchange, i);
  }
  mailbox_.Post(exchange);
}

void TcpTransport::Withdraw(Exchanging* exchange) {
  std::unique_lock<std::mutex> lock(flow_mutex_);
  const int dropped = flow_.Drop(*exchange);
  lock.unlock();
  if (dropped > 0) mailbox_.NotSent(exchange, dropped);
  // ZeroMQ would keep the buffer as long as a stopped process takes nothing.
  if (const absl::Status late = mailbox_.AwaitSends(exchange); !late.ok()) Abort(late);
}

void TcpTransport::OnReady(int worker, const MessageKey& key) {
  std::unique_lock<std::mutex> lock(flow_mutex_);
  const std::vector<FlowControl::Message> released = flow_.Ready(worker, key);
  lock.unlock();
  for (const FlowControl::Message& message : released) Carry(message.exchange, message.index);
}

std::string TcpTransport::NameOf(int to, int stream) {
  std::string name = absl::StrCat(to, ".", stream);
  if ((peers_[to].connected >> stream & 1) != 0) return name;
  if (heartbeat_) {  // On a stripe it would queue behind the pieces.
    const int patience = ZmqMilliseconds(*heartbeat_);
    out_.set(zmq::sockopt::heartbeat_ivl, stream == 0 ? std::max(1, patience / 4) : 0);
    out_.set(zmq::sockopt::heartbeat_timeout, patience);
  }
  if (tickets_) {
    out_.set(zmq::sockopt::plain_username, "starling");
    out_.set(zmq::sockopt::plain_password, tickets_->Issue(to));
  }
  out_.set(zmq::sockopt::connect_routing_id, name);
  out_.connect(addresses_[to]);
  peers_[to].connected |= uint32_t{1} << stream;
  return name;
}

void TcpTransport::Connect(int worker) {
  std::lock_guard<std::mutex> lock(out_mutex_);
  if (!aborted_) NameOf(worker, 0);
}

void TcpTransport::SendFrames(int to, bool is_stripe, zmq::message_t header,
                              zmq::message_t elements) {
  std::lock_guard<std::mutex> lock(out_mutex_);
  if (aborted_ || addresses_[to].empty()) return;
  Peer& peer = peers_[to];
  if (is_stripe) peer.last_stripe = peer.last_stripe % peer.stripes + 1;
  out_.send(zmq::message_t(NameOf(to, is_stripe ? peer.last_stripe : 0)), zmq::send_flags::sndmore);
  out_.send(header, zmq::send_flags::sndmore);
  out_.send(elements, zmq::send_flags::none);
}

void TcpTransport::Carry(const std::shared_ptr<Exchanging>& exchange, int index) {
  const Send& send = exchange->sends[index];
  const Header header = HeaderOf(worker_, send.key, send.data.type, /*ready=*/false);
  const int64_t bytes = send.data.bytes();
  if (bytes <= kCopied) {
    SendFrames(send.to, /*is_stripe=*/false, FrameOf(header),
               zmq::message_t(send.data.data, bytes));
    return mailbox_.Sent(exchange, index);
  }
  const bool is_striped = !network_.secret.empty();
  int64_t piece = bytes;
  if (is_striped) {
    std::lock_guard<std::mutex> lock(out_mutex_);
    piece = peers_[send.to].stripes > 1 ? kStripeBytes : kPieceBytes;
  }
  auto* const lent = new Lent{this, exchange, index, {(bytes + piece - 1) / piece}};
  char* const data = static_cast<char*>(send.data.data);
  const int64_t number = striped_++;
  for (int64_t offset = 0; offset < bytes; offset += piece) {
    SendFrames(
        send.to, is_striped,
        bytes <= piece ? FrameOf(header) : FrameOf(PieceHeader{header, number, offset, bytes}),
        zmq::message_t(data + offset, std::min(piece, bytes - offset), GiveBack, lent));
  }
}

void TcpTransport::GiveBack(void* /*data*/, void* lent) {
  if (--static_cast<Lent*>(lent)->pieces > 0) return;
  std::unique_ptr<Lent> returned(static_cast<Lent*>(lent));
  TcpTransport* const transport = returned->transport;
  std::unique_lock<std::mutex> lock(transport->returned_mutex_);
  const bool has_thread = !transport->closed_;
  transport->returned_.push_back(std::move(returned));
  lock.unlock();
  has_thread ? transport->Wake() : transport->TakeBack();
}

void TcpTransport::Wake() {
  const uint64_t one = 1;
  PCHECK(write(wake_, &one, sizeof(one)) == sizeof(one));
}

void TcpTransport::Abort(const absl::Status& reason) {
  mailbox_.Abort(reason);
  std::lock_guard<std::mutex> lock(out_mutex_);
  aborted_ = true;
  // The thread still reads events_, which gets no more events.
  if (out_) zmq_socket_monitor(out_.handle(), nullptr, 0);
  out_.close();
}

void TcpTransport::Stop() {
  if (!thread_.joinable()) return;
  {
    std::lock_guard<std::mutex> lock(returned_mutex_);
    stop_ = true;
  }
  Wake();
  thread_.join();
}

void TcpTransport::Loop() {
  zmq_pollitem_t items[] = {{door_, 0, ZMQ_POLLIN, 0},
                            {in_, 0, ZMQ_POLLIN, 0},
                            {events_, 0, ZMQ_POLLIN, 0},
                            {nullptr, wake_, ZMQ_POLLIN, 0},
                            {in_events_, 0, ZMQ_POLLIN, 0}};
  auto next_look = std::chrono::steady_clock::now();
  while (true) {
    if (const auto now = std::chrono::steady_clock::now(); now >= next_look) {
      next_look = now + ConnectionWatch::kInterval;
      LookAtConnections();
      if (suspect_ && now >= report_at_) lost_(*std::exchange(suspect_, std::nullopt));
    }
    if (zmq_poll(items, 5, ConnectionWatch::kInterval.count()) <= 0) continue;
    if (items[0].revents != 0) AnswerNewcomer();
    if (items[1].revents != 0) TakeMessage();
    if (items[2].revents != 0) OnOutEvent();
    if (items[4].revents != 0) OnInEvent();
    if (items[3].revents != 0) {
      uint64_t count = 0;
      PCHECK(read(wake_, &count, sizeof(count)) == sizeof(count));
      TakeBack();
      std::lock_guard<std::mutex> lock(returned_mutex_);
      if (stop_) return;
    }
  }
}

void TcpTransport::AnswerNewcomer() {
  if (!tickets_) return AnswerDoor(&door_, pass_);
  AdmitIf(&door_, [this](const std::string& ticket) { return tickets_->Redeem(ticket); });
}

void TcpTransport::TakeMessage() {
  zmq::message_t frame;
  auto arrived = std::make_shared<Arrived>();
  if (!in_.recv(frame, zmq::recv_flags::dontwait)) return;
  PieceHeader piece{};
  const Header& header = piece.header;
  CHECK((frame.size() == sizeof(header) || frame.size() == sizeof(piece)) && frame.more());
  std::memcpy(&piece, frame.data(), frame.size());
  (void)in_.recv(arrived->elements);  // It has come together with the first frame.
  if (piece.bytes > 0) {
    const auto [place, is_first] = assemblies_.try_emplace({header.from, piece.number});
    Assembly& whole = place->second;
    if (is_first) whole = {zmq::message_t(piece.bytes), piece.bytes};
    const size_t size = arrived->elements.size();
    CHECK_LE(piece.offset + size, whole.elements.size());
    std::memcpy(whole.elements.data<char>() + piece.offset, arrived->elements.data(), size);
    whole.missing_bytes -= static_cast<int64_t>(size);
    if (whole.missing_bytes > 0) return;
    arrived->elements = std::move(whole.elements);
    assemblies_.erase(place);
  }
  if (header.stream == kProgressStream) return mailbox_.NoteProgress();
  const MessageKey key{header.stream, header.round, header.bucket, header.part};
  if (header.ready != 0) return OnReady(header.from, key);
  const DType type = static_cast<DType>(header.type);
  const Send send{worker_,
                  key,
                  {arrived->elements.data(),
                   static_cast<int64_t>(arrived->elements.size()) / SizeOf(type), type}};
  arrived->exchange.emplace(header.from, absl::MakeConstSpan(&send, 1), absl::Span<const Receive>(),
                            ExchangeOptions());
  mailbox_.Post(std::shared_ptr<Exchanging>(arrived, &*arrived->exchange));
}

void TcpTransport::TakeBack() {
  std::vector<std::unique_ptr<Lent>> returned;
  {
    std::lock_guard<std::mutex> lock(returned_mutex_);
    returned.swap(returned_);
  }
  for (const auto& lent : returned) mailbox_.Sent(lent->exchange, lent->index);
}

void TcpTransport::SetAddresses(std::vector<std::string> addresses) {
  std::lock_guard<std::mutex> lock(out_mutex_);
  addresses_ = std::move(addresses);
}

void TcpTransport::OnOutEvent() {
  const SocketEvent event = ReadEvent(&events_);
  if (event.kind == ZMQ_EVENT_CONNECTED) {
    Outgoing& connection = outgoing_[event.value] = {event.address, ConnectionWatch(event.value)};
    return NoteRoundTrip(event.address, connection.watch.Look().round_trip);
  }
  outgoing_.erase(event.value);
  Suspect(event.address);
}

void TcpTransport::OnInEvent() {
  const SocketEvent event = ReadEvent(&in_events_);
  if (event.kind == ZMQ_EVENT_ACCEPTED) {
    incoming_[event.value] = ConnectionWatch(event.value);
  } else {
    incoming_.erase(event.value);
  }
}

void TcpTransport::LookAtConnections() {
  bool sends = false, receives = false;
  for (auto& [descriptor, connection] : outgoing_) {
    const ConnectionWatch::News news = connection.watch.Look();
    sends |= news.sends;
    if (news.quiet >= network_.silence) Suspect(connection.address);
  }
  bool transfers = sends;
  for (auto& [descriptor, watch] : incoming_) {
    const ConnectionWatch::News news = watch.Look();
    receives |= news.receives;
    transfers |= news.receives_payload;
  }
  if (transfers) last_transfer_ = std::chrono::steady_clock::now();
  if (sends || receives) mailbox_.NoteProgress();
  if (sends && advanced_) advanced_();
}

void TcpTransport::NoteRoundTrip(const std::string& address, absl::Duration round_trip) {
  std::lock_guard<std::mutex> lock(out_mutex_);
  const auto found = std::find(addresses_.begin(), addresses_.end(), address);
  if (has_fixed_stripes_ || found == addresses_.end() || round_trip == absl::ZeroDuration()) return;
  // A later connection's round trip includes the queue that the earlier ones have built.
  Peer& peer = peers_[found - addresses_.begin()];
  const int stripes = StreamsFor(round_trip);
  peer.stripes = std::exchange(peer.is_measured, true) ? std::min(peer.stripes, stripes) : stripes;
}

void TcpTransport::Suspect(const std::string& address) {
  std::unique_lock<std::mutex> lock(out_mutex_);
  const auto found = std::find(addresses_.begin(), addresses_.end(), address);
  if (suspect_ || aborted_ || found == addresses_.end()) return;
  const auto worker = static_cast<int>(found - addresses_.begin());
  lock.unlock();
  if (heartbeat_) return lost_(worker);
  suspect_ = worker;
  report_at_ =
      std::chrono::steady_clock::now() + absl::ToChronoNanoseconds(WaitForReason(network_.silence));
}

}  // namespace starling
