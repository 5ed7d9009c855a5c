#include "comm/live/embedded_store.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <mutex>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/live/notes.pb.h"
#include "comm/processes/sockets.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "zmq.hpp"

namespace starling {
namespace {

constexpr char kStoreWord[] = "store";

// The size and checksum that precede each record of the store's file.
struct RecordHeader {
  uint64_t bytes;
  uint64_t not_bytes;  // its complement, or a damaged size would pass for a torn record
  uint64_t checksum;
};

uint64_t ChecksumOfRecord(absl::string_view record) {
  Crc64 crc;
  crc.Add(kStoreWord);  // so that zeros are no record
  crc.Add(record);
  return crc.value();
}

std::string KeysText(const StoreKeys& keys, live::Keys message = {}) {
  message.mutable_key()->insert(keys.begin(), keys.end());
  return message.SerializeAsString();
}

// Through a tunnel, the kernel's keepalive reaches only the local ssh.
void SendStoreHeartbeats(zmq::socket_t* socket) {
  const auto silence = static_cast<int>(absl::ToInt64Milliseconds(kSiteSilence));
  socket->set(zmq::sockopt::heartbeat_ivl, silence / 6);
  socket->set(zmq::sockopt::heartbeat_timeout, silence);
}

// The embedded store's server, which logs new keys to a file and then broadcasts them.
class StoreServer {
 public:
  absl::Status Load(const std::string& path) {
    const absl::StatusOr<std::string> read = ReadFile(path);
    if (!read.ok() && !absl::IsNotFound(read.status())) return read.status();
    const std::string text = read.value_or("");
    absl::string_view rest = text;
    for (RecordHeader header; rest.size() >= sizeof(header);) {
      std::memcpy(&header, rest.data(), sizeof(header));
      const bool has_size = header.not_bytes == ~header.bytes;
      const absl::string_view record = rest.substr(sizeof(header), has_size ? header.bytes : 0);
      live::Keys keys;
      if (has_size && header.checksum == ChecksumOfRecord(record) &&
          keys.ParseFromString(std::string(record))) {
        Add(keys);
        rest.remove_prefix(sizeof(header) + record.size());
        continue;
      }
      // A crash leaves part of a record, and perhaps zeros after it.
      if (rest.find_first_not_of('\0', sizeof(header) + record.size()) == rest.npos) break;
      return absl::DataLossError(
          absl::StrCat(path, " is damaged; move it aside, and the running sites fill a new one"));
    }
    ASSIGN_OR_RETURN(file_,
                     AppendFile::Open(path, static_cast<int64_t>(text.size() - rest.size())));
    return absl::OkStatus();
  }

  absl::Status Serve(const SiteAddress& address, const Pass& pass,
                     const std::function<bool(int)>& should_continue,
                     const std::function<void(int)>& open_tunnel) {
    zmq::socket_t authenticator = OpenDoor(&context_);
    socket_ = OpenReconnectingSocket(&context_, zmq::socket_type::router, kSiteSilence);
    socket_.set(zmq::sockopt::router_mandatory, true);
    AskForPass(&socket_, pass);
    if (open_tunnel) SendStoreHeartbeats(&socket_);
    // The watch begins first, or a client that is dialing already would go uncounted.
    zmq::socket_t events =
        WatchSocket(&context_, &socket_, ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED);
    const absl::Cleanup closer = [&] { CloseWatched(&socket_, &events); };
    socket_.bind(absl::StrCat("tcp://", address.host, ":", address.port));
    if (open_tunnel) open_tunnel(BoundPort(socket_));
    zmq_pollitem_t items[] = {
        {authenticator, 0, ZMQ_POLLIN, 0}, {events, 0, ZMQ_POLLIN, 0}, {socket_, 0, ZMQ_POLLIN, 0}};
    absl::Status status;
    for (int connections = 0; status.ok() && should_continue(connections);) {
      if (zmq_poll(items, 3, 100) <= 0) continue;
      if (items[0].revents != 0) AnswerDoor(&authenticator, pass);
      if (items[1].revents != 0) {
        connections += ReadEvent(&events).kind == ZMQ_EVENT_ACCEPTED ? 1 : -1;
      }
      if (items[2].revents != 0) status = Answer();
    }
    return status;
  }

 private:
  // Returns the new keys. They are sorted first, so that a restart arrives at the same marks.
  StoreKeys Add(const live::Keys& message) {
    StoreKeys added;
    for (const auto& entry : StoreKeys(message.key().begin(), message.key().end())) {
      const auto [stored, is_new] = keys_.insert(entry);
      if (!is_new) continue;
      added.insert(entry);
      history_.push_back(&*stored);
      marks_.push_back(ChecksumOfRecord(absl::StrCat(marks_.back(), entry.first, entry.second)));
    }
    return added;
  }

  std::string KeysMissingAt(const live::Keys& request) const {
    const size_t seen = std::find(marks_.begin(), marks_.end(), request.mark()) - marks_.begin();
    live::Keys answer;
    answer.set_is_whole(true);
    answer.set_mark(marks_.back());
    answer.set_resumes(seen < marks_.size());
    if (request.has_ledger() && request.mark() == 0) {
      return KeysText(RecentKeys(keys_, request.ledger()), answer);
    }
    StoreKeys keys;
    for (size_t i = answer.resumes() ? seen : 0; i < history_.size(); ++i)
      keys.insert(*history_[i]);
    return KeysText(keys, answer);
  }

  absl::Status Answer() {
    zmq::message_t client;
    zmq::message_t message;
    if (!socket_.recv(client, zmq::recv_flags::dontwait)) return absl::OkStatus();
    do {
      (void)socket_.recv(message);
    } while (message.more());
    live::Keys request;
    if (!request.ParseFromString(message.to_string())) return absl::OkStatus();
    const StoreKeys added = Add(request);
    if (!added.empty()) {
      live::Keys update;
      update.set_mark(marks_.back());
      const std::string record = KeysText(added, update);
      const RecordHeader header{record.size(), ~record.size(), ChecksumOfRecord(record)};
      RETURN_IF_ERROR(file_->Append(
          std::string(reinterpret_cast<const char*>(&header), sizeof(header)) + record));
      RETURN_IF_ERROR(file_->Sync());
      for (auto other = clients_.begin(); other != clients_.end();) {
        other = SendTo(*other, record) ? std::next(other) : clients_.erase(other);
      }
    }
    const std::string name = client.to_string();
    if (request.is_whole()) {
      if (SendTo(name, KeysMissingAt(request))) clients_.insert(name);
    } else if (added.size() < request.key().size() && clients_.count(name) > 0) {
      StoreKeys stored;  // The client may have skipped them.
      for (const auto& [key, value] : request.key()) stored.emplace(key, keys_.at(key));
      SendTo(name, KeysText(stored));
    }
    return absl::OkStatus();
  }

  bool SendTo(const std::string& client, const std::string& text) {
    return zmq_send(socket_.handle(), client.data(), client.size(), ZMQ_SNDMORE) >= 0 &&
           zmq_send(socket_.handle(), text.data(), text.size(), 0) >= 0;
  }

  StoreKeys keys_;
  std::vector<const StoreKeys::value_type*> history_;
  std::vector<uint64_t> marks_ = {1};  // of each prefix of the history; 0 stands for none
  std::unique_ptr<AppendFile> file_;
  std::set<std::string> clients_;
  zmq::context_t context_;
  zmq::socket_t socket_;
};

// The embedded store's client, which reconnects and resynchronizes on a background thread.
class StoreClient final : public WriteOnceStore {
 public:
  StoreClient(const SiteAddress& address, const std::string& secret, bool is_tunneled)
      : place_(absl::StrCat(address.host, ":", address.port)),
        pass_{kStoreWord, secret},
        is_tunneled_(is_tunneled) {}

  ~StoreClient() override {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      stops_ = true;
    }
    eventfd_write(wake_, 1);
    if (thread_.joinable()) thread_.join();
    close(wake_);
  }

  void Listen(Listener listener) override {
    listener_ = std::move(listener);
    thread_ = std::thread([this] {
      try {
        while (RunConnection()) {
        }
      } catch (const zmq::error_t& error) {
        listener_.on_error(absl::InternalError(absl::StrCat("the store: ", error.what())));
      }
    });
  }

  void Put(const std::string& key, const std::string& value) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    unsent_.emplace(key, value);
    eventfd_write(wake_, 1);
  }

 private:
  // Returns whether to dial again. ZeroMQ gives up on a port at which a handshake has failed.
  bool RunConnection() {
    constexpr absl::Duration kRedialAfter = absl::Seconds(10);
    zmq::socket_t socket =
        OpenReconnectingSocket(&context_, zmq::socket_type::dealer, kSiteSilence);
    ShowPass(&socket, pass_);
    if (is_tunneled_) SendStoreHeartbeats(&socket);
    zmq::socket_t events = WatchSocket(
        &context_, &socket,
        ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CONNECT_RETRIED);
    socket.connect("tcp://" + place_);
    zmq_pollitem_t items[] = {
        {events, 0, ZMQ_POLLIN, 0}, {socket, 0, ZMQ_POLLIN, 0}, {nullptr, wake_, ZMQ_POLLIN, 0}};
    bool is_connected = false;
    bool stops = false;
    std::string why = "does not answer";
    for (absl::Time heard = absl::Now(); !stops && absl::Now() - heard < kRedialAfter;) {
      const bool has_event = zmq_poll(items, 3, 1000) > 0;
      if (has_event && items[0].revents != 0) {
        const int kind = ReadEvent(&events).kind;
        if (kind == ZMQ_EVENT_DISCONNECTED) {
          why = is_connected ? "has ended" : "hangs up: it has other keys, or is another program";
        }
        is_connected = kind == ZMQ_EVENT_HANDSHAKE_SUCCEEDED;
        if (is_connected) RequestSync(&socket);
      }
      if (has_event && items[1].revents != 0) Receive(&socket);
      eventfd_t ignored = 0;
      eventfd_read(wake_, &ignored);
      StoreKeys keys;
      {
        const std::lock_guard<std::mutex> lock(mutex_);
        keys.swap(unsent_);
        stops = stops_;
      }
      for (const auto& entry : keys) {
        if (known_.insert(entry).second) unconfirmed_.insert(entry);
      }
      if (is_connected) {
        heard = absl::Now();
        if (!keys.empty()) Send(&socket, keys);
      } else {
        listener_.on_error(absl::UnavailableError(absl::StrCat("the store at ", place_, " ", why)));
      }
    }
    CloseWatched(&socket, &events);
    return !stops;
  }

  // Sends in parts, since the server drops huge frames. The last has the fields of `last`.
  static void Send(zmq::socket_t* socket, const StoreKeys& keys, const live::Keys& last = {}) {
    constexpr size_t kPartBytes = 4 << 20;
    auto key = keys.begin();
    do {
      StoreKeys part;
      for (size_t bytes = 0; key != keys.end() && bytes < kPartBytes; ++key) {
        bytes += key->first.size() + key->second.size();
        part.insert(*key);
      }
      const std::string text = KeysText(part, key == keys.end() ? last : live::Keys());
      zmq_send(socket->handle(), text.data(), text.size(), ZMQ_DONTWAIT);
    } while (key != keys.end());
  }

  // Asks for missed keys. It also sends the recent ones, so that a server that has lost them gets
  // them back before another client writes different values.
  void RequestSync(zmq::socket_t* socket) const {
    live::Keys request;
    request.set_is_whole(true);
    request.set_mark(mark_);
    if (listener_.log_prefix && !has_notified_) request.set_ledger(*listener_.log_prefix);
    Send(socket, listener_.log_prefix ? RecentKeys(known_, *listener_.log_prefix) : known_,
         request);
  }

  void Receive(zmq::socket_t* socket) {
    zmq::message_t message;
    live::Keys answer;
    if (zmq_msg_recv(message.handle(), socket->handle(), ZMQ_DONTWAIT) < 0) return;
    if (!answer.ParseFromString(message.to_string())) return;
    const StoreKeys keys(answer.key().begin(), answer.key().end());
    if (answer.mark() != 0) mark_ = answer.mark();
    if (answer.is_whole() && !answer.resumes()) unconfirmed_ = known_;
    for (const auto& [key, value] : keys) {
      known_[key] = value;
      unconfirmed_.erase(key);
    }
    if (answer.is_whole() && !unconfirmed_.empty()) Send(socket, unconfirmed_);
    has_notified_ = true;
    listener_.on_keys(keys);
  }

  const std::string place_;
  const Pass pass_;
  const bool is_tunneled_;
  const int wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  Listener listener_;
  zmq::context_t context_;
  StoreKeys known_;        // the stored keys, and this client's pending writes
  StoreKeys unconfirmed_;  // those of them that the server may lack
  uint64_t mark_ = 0;
  bool has_notified_ = false;

  std::mutex mutex_;  // guards the next two
  StoreKeys unsent_;
  bool stops_ = false;
  std::thread thread_;
};

}  // namespace

absl::Status ServeEmbeddedStore(const SiteAddress& address, const std::string& secret,
                                const std::string& file,
                                const std::function<bool(int clients)>& should_continue,
                                const std::function<void(int port)>& open_tunnel) {
  try {
    StoreServer server;
    RETURN_IF_ERROR(server.Load(file));
    return server.Serve(address, {kStoreWord, secret}, should_continue, open_tunnel);
  } catch (const zmq::error_t& error) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the store cannot listen at ", address.host, ":", address.port, ": ",
        error.num() == EADDRINUSE ? "another program or run has the port" : error.what()));
  }
}

std::unique_ptr<WriteOnceStore> OpenEmbeddedStore(const SiteAddress& address,
                                                  const std::string& secret, bool is_tunneled) {
  return std::make_unique<StoreClient>(address, secret, is_tunneled);
}

}  // namespace starling
