#include "comm/live/testing/memory_links.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "comm/compute_slots.h"
#include "comm/exchanging.h"
#include "comm/mailbox.h"

namespace starling {

// The part of a link that others refer to, and which may outlive it.
struct MemoryNetwork::Endpoint : std::enable_shared_from_this<Endpoint> {
  Endpoint(int64_t change, int process, int processes, DeliveryQueue* queue,
           std::function<void(int)> lost)
      : change(change), process(process), queue(queue), mailbox(processes), lost(std::move(lost)) {}

  const int64_t change;
  const int process;
  DeliveryQueue* const queue;
  Mailbox mailbox;
  std::atomic<bool> is_disconnected = false;
  std::atomic<uint64_t> unreached = 0;            // a bit for each process
  std::vector<std::weak_ptr<Endpoint>> watchers;  // guarded by the network's mutex

  std::mutex calling;
  std::function<void(int)> lost;  // empty once the link is closed
};

void MemoryNetwork::NotifyDisconnect(const std::shared_ptr<Endpoint>& lost,
                                     const std::shared_ptr<Endpoint>& watcher) {
  watcher->queue->Post(lost.get(), watcher.get(), [process = lost->process, watcher] {
    const std::lock_guard<std::mutex> lock(watcher->calling);
    if (watcher->lost && !watcher->is_disconnected) watcher->lost(process);
  });
}

void MemoryNetwork::Disconnect(Endpoint* endpoint) {
  endpoint->is_disconnected = true;
  for (const auto& weak : std::exchange(endpoint->watchers, {})) {
    if (const auto watcher = weak.lock()) NotifyDisconnect(endpoint->shared_from_this(), watcher);
  }
}

// A LiveLink in memory.
class MemoryNetwork::Socket final : public LiveLink {
 public:
  Socket(MemoryNetwork* network, const ProcessLiveness* liveness,
         std::shared_ptr<Endpoint> endpoint, int processes)
      : LiveLink(endpoint->process, processes),
        network_(network),
        liveness_(liveness),
        endpoint_(std::move(endpoint)),
        peers_(processes) {}

  void Connect(const std::vector<std::string>& addresses,
               const std::vector<int>& watched) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    for (const int process : watched) {
      const std::shared_ptr<Endpoint>& peer = network_->hosts_.at(addresses[process]).endpoint;
      if (peer->is_disconnected || peer->change != endpoint_->change ||
          network_->blocked_.count({endpoint_->process, process}) > 0) {
        NotifyDisconnect(peer, endpoint_);
      } else {
        peers_[process] = peer;
        peer->watchers.push_back(endpoint_);
      }
    }
  }

 private:
  std::unique_ptr<Work> Post(const std::shared_ptr<Exchanging>& exchange) override {
    exchange->carried = true;
    for (size_t i = 0; i < exchange->sends.size(); ++i) {
      Transmit(exchange->sends[i]);
      exchange->Sent(static_cast<int>(i));
    }
    endpoint_->mailbox.Post(exchange);
    return std::make_unique<MailboxWork>(&endpoint_->mailbox, &slots_, exchange);
  }

  void Transmit(Send send) {
    const std::shared_ptr<Endpoint>& peer = peers_[send.to];
    if (endpoint_->is_disconnected || !liveness_->MaySend() || peer == nullptr) return;
    if ((endpoint_->unreached >> send.to & 1) != 0) return;
    const auto* const begin = static_cast<const char*>(send.data.data);
    const auto bytes = std::make_shared<std::vector<char>>(begin, begin + send.data.bytes());
    send.data.data = bytes->data();
    ExchangeOptions options;
    options.completed = [bytes] {};  // keeps them until they are received
    auto message = std::make_shared<Exchanging>(process(), absl::MakeConstSpan(&send, 1),
                                                absl::Span<const Receive>(), options);
    endpoint_->queue->Post(
        endpoint_.get(), peer.get(),
        [from = endpoint_, peer, message, may_lose = network_->drops_in_flight_] {
          if (peer->is_disconnected || (may_lose && from->is_disconnected)) return;
          peer->mailbox.Post(message);
        });
  }

  void CloseConnections() override {
    {
      const std::lock_guard<std::mutex> lock(network_->mutex_);
      Disconnect(endpoint_.get());
    }
    endpoint_->mailbox.Abort(absl::AbortedError("the link is closed"));
    const std::lock_guard<std::mutex> lock(endpoint_->calling);
    endpoint_->lost = nullptr;
  }

  Mailbox* mailbox() override { return &endpoint_->mailbox; }

  MemoryNetwork* const network_;
  const ProcessLiveness* const liveness_;
  const std::shared_ptr<Endpoint> endpoint_;
  std::vector<std::shared_ptr<Endpoint>> peers_;  // by process
  ComputeSlots slots_{2};
};

// A LinkFactory in memory.
class MemoryNetwork::Port final : public LinkFactory {
 public:
  Port(MemoryNetwork* network, std::string address, int process, int processes,
       DeliveryQueue* queue)
      : network_(network),
        address_(std::move(address)),
        process_(process),
        processes_(processes),
        queue_(queue) {}
  // NOLINTNEXTLINE(bugprone-exception-escape): every line has a shared owner.
  ~Port() override { network_->Kill(address_); }

  std::string address() const override { return address_; }

  absl::StatusOr<std::shared_ptr<LiveLink>> Open(int64_t change,
                                                 std::function<void(int)> lost) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    Host& host = network_->hosts_.at(address_);
    host.endpoint =
        std::make_shared<Endpoint>(change, process_, processes_, queue_, std::move(lost));
    host.endpoint->is_disconnected = host.liveness->is_dead.load();
    return std::make_shared<Socket>(network_, host.liveness, host.endpoint, processes_);
  }

  bool IsRefused(const std::string& address) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    return network_->hosts_.at(address).liveness->is_dead;
  }

  std::vector<bool> Reach(const std::vector<std::string>& addresses,
                          const std::function<bool()>&) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    std::vector<bool> are_open;
    for (const std::string& address : addresses) {
      const Host& host = network_->hosts_.at(address);
      are_open.push_back(!host.liveness->is_dead &&
                         network_->blocked_.count({process_, host.process}) == 0);
    }
    return are_open;
  }

 private:
  MemoryNetwork* const network_;
  const std::string address_;
  const int process_;
  const int processes_;
  DeliveryQueue* const queue_;
};

std::unique_ptr<LinkFactory> MemoryNetwork::Attach(const std::string& address, int process,
                                                   int processes, ProcessLiveness* liveness,
                                                   DeliveryQueue* queue) {
  const std::lock_guard<std::mutex> lock(mutex_);
  hosts_[address] = {process, liveness, nullptr};
  return std::make_unique<Port>(this, address, process, processes, queue);
}

void MemoryNetwork::Block(int from, int to) {
  const std::lock_guard<std::mutex> lock(mutex_);
  blocked_.emplace(from, to);
  for (const auto& [address, host] : hosts_) {
    if (host.process != to || host.endpoint == nullptr) continue;
    for (const auto& weak : host.endpoint->watchers) {
      const auto watcher = weak.lock();
      if (watcher == nullptr || watcher->process != from) continue;
      watcher->unreached |= uint64_t{1} << to;
      NotifyDisconnect(host.endpoint, watcher);
    }
  }
}

void MemoryNetwork::Heal() {
  const std::lock_guard<std::mutex> lock(mutex_);
  blocked_.clear();
}

void MemoryNetwork::DropHeartbeats(const std::string& address) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const std::shared_ptr<Endpoint>& endpoint = hosts_.at(address).endpoint;
  if (endpoint == nullptr) return;
  for (const auto& weak : endpoint->watchers) {
    if (const auto watcher = weak.lock()) NotifyDisconnect(endpoint, watcher);
  }
}

void MemoryNetwork::Kill(const std::string& address) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const Host& host = hosts_.at(address);
  host.liveness->is_dead = true;
  if (host.endpoint != nullptr) Disconnect(host.endpoint.get());
}

}  // namespace starling
