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
struct MemoryNetwork::Line : std::enable_shared_from_this<Line> {
  Line(int64_t change, int process, int processes, Courier* courier, std::function<void(int)> lost)
      : change(change),
        process(process),
        courier(courier),
        mailbox(processes),
        lost(std::move(lost)) {}

  const int64_t change;
  const int process;
  Courier* const courier;
  Mailbox mailbox;
  std::atomic<bool> is_cut = false;
  std::atomic<uint64_t> unreached = 0;        // a bit for each process
  std::vector<std::weak_ptr<Line>> watchers;  // guarded by the network's mutex

  std::mutex calling;
  std::function<void(int)> lost;  // empty once the link is closed
};

void MemoryNetwork::TellLoss(const std::shared_ptr<Line>& lost,
                             const std::shared_ptr<Line>& watcher) {
  watcher->courier->Carry(lost.get(), watcher.get(), [process = lost->process, watcher] {
    const std::lock_guard<std::mutex> lock(watcher->calling);
    if (watcher->lost && !watcher->is_cut) watcher->lost(process);
  });
}

void MemoryNetwork::Cut(Line* line) {
  line->is_cut = true;
  for (const auto& weak : std::exchange(line->watchers, {})) {
    if (const auto watcher = weak.lock()) TellLoss(line->shared_from_this(), watcher);
  }
}

class MemoryNetwork::Socket final : public LiveLink {
 public:
  Socket(MemoryNetwork* network, const ProcessLife* life, std::shared_ptr<Line> line, int processes)
      : LiveLink(line->process, processes),
        network_(network),
        life_(life),
        line_(std::move(line)),
        peers_(processes) {}

  void Connect(const std::vector<std::string>& addresses,
               const std::vector<int>& watched) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    for (const int process : watched) {
      const std::shared_ptr<Line>& peer = network_->hosts_.at(addresses[process]).line;
      if (peer->is_cut || peer->change != line_->change ||
          network_->blocked_.count({line_->process, process}) > 0) {
        TellLoss(peer, line_);
      } else {
        peers_[process] = peer;
        peer->watchers.push_back(line_);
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
    line_->mailbox.Post(exchange);
    return std::make_unique<MailboxWork>(&line_->mailbox, &slots_, exchange);
  }

  void Transmit(Send send) {
    const std::shared_ptr<Line>& peer = peers_[send.to];
    if (line_->is_cut || !life_->MaySend() || peer == nullptr) return;
    if ((line_->unreached >> send.to & 1) != 0) return;
    const auto* const begin = static_cast<const char*>(send.data.data);
    const auto bytes = std::make_shared<std::vector<char>>(begin, begin + send.data.bytes());
    send.data.data = bytes->data();
    ExchangeOptions options;
    options.completed = [bytes] {};  // keeps them until they are received
    auto mail = std::make_shared<Exchanging>(process(), absl::MakeConstSpan(&send, 1),
                                             absl::Span<const Receive>(), options);
    line_->courier->Carry(line_.get(), peer.get(),
                          [from = line_, peer, mail, may_lose = network_->loses_mail_] {
                            if (peer->is_cut || (may_lose && from->is_cut)) return;
                            peer->mailbox.Post(mail);
                          });
  }

  void HangUp() override {
    {
      const std::lock_guard<std::mutex> lock(network_->mutex_);
      Cut(line_.get());
    }
    line_->mailbox.Abort(absl::AbortedError("the link is closed"));
    const std::lock_guard<std::mutex> lock(line_->calling);
    line_->lost = nullptr;
  }

  Mailbox* mailbox() override { return &line_->mailbox; }

  MemoryNetwork* const network_;
  const ProcessLife* const life_;
  const std::shared_ptr<Line> line_;
  std::vector<std::shared_ptr<Line>> peers_;  // by process
  ComputeSlots slots_{2};
};

class MemoryNetwork::Port final : public Links {
 public:
  Port(MemoryNetwork* network, std::string address, int process, int processes, Courier* courier)
      : network_(network),
        address_(std::move(address)),
        process_(process),
        processes_(processes),
        courier_(courier) {}
  // NOLINTNEXTLINE(bugprone-exception-escape): every line has a shared owner.
  ~Port() override { network_->Kill(address_); }

  std::string address() const override { return address_; }

  absl::StatusOr<std::shared_ptr<LiveLink>> Open(int64_t change,
                                                 std::function<void(int)> lost) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    Host& host = network_->hosts_.at(address_);
    host.line = std::make_shared<Line>(change, process_, processes_, courier_, std::move(lost));
    host.line->is_cut = host.life->is_over.load();
    return std::make_shared<Socket>(network_, host.life, host.line, processes_);
  }

  bool IsRefused(const std::string& address) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    return network_->hosts_.at(address).life->is_over;
  }

  std::vector<bool> Reach(const std::vector<std::string>& addresses,
                          const std::function<bool()>&) override {
    const std::lock_guard<std::mutex> lock(network_->mutex_);
    std::vector<bool> are_open;
    for (const std::string& address : addresses) {
      const Host& host = network_->hosts_.at(address);
      are_open.push_back(!host.life->is_over &&
                         network_->blocked_.count({process_, host.process}) == 0);
    }
    return are_open;
  }

 private:
  MemoryNetwork* const network_;
  const std::string address_;
  const int process_, processes_;
  Courier* const courier_;
};

std::unique_ptr<Links> MemoryNetwork::Attach(const std::string& address, int process, int processes,
                                             ProcessLife* life, Courier* courier) {
  const std::lock_guard<std::mutex> lock(mutex_);
  hosts_[address] = {process, life, nullptr};
  return std::make_unique<Port>(this, address, process, processes, courier);
}

void MemoryNetwork::Block(int from, int to) {
  const std::lock_guard<std::mutex> lock(mutex_);
  blocked_.emplace(from, to);
  for (const auto& [address, host] : hosts_) {
    if (host.process != to || host.line == nullptr) continue;
    for (const auto& weak : host.line->watchers) {
      const auto watcher = weak.lock();
      if (watcher == nullptr || watcher->process != from) continue;
      watcher->unreached |= uint64_t{1} << to;
      TellLoss(host.line, watcher);
    }
  }
}

void MemoryNetwork::Heal() {
  const std::lock_guard<std::mutex> lock(mutex_);
  blocked_.clear();
}

void MemoryNetwork::Silence(const std::string& address) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const std::shared_ptr<Line>& line = hosts_.at(address).line;
  if (line == nullptr) return;
  for (const auto& weak : line->watchers) {
    if (const auto watcher = weak.lock()) TellLoss(line, watcher);
  }
}

void MemoryNetwork::Kill(const std::string& address) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const Host& host = hosts_.at(address);
  host.life->is_over = true;
  if (host.line != nullptr) Cut(host.line.get());
}

}  // namespace starling
