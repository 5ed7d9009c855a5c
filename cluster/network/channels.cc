#include "cluster/network/channels.h"

#include <algorithm>
#include <utility>

namespace starling {

void Channels::Add(Transfer transfer) {
  auto shared = std::make_shared<Transfer>(std::move(transfer));
  if (Joins(*shared)) return StartNow(shared);
  for (const int worker : shared->workers) channels_[worker].waiting.push_back(shared);
  StartNext(shared->workers[0]);
}

bool Channels::Joins(const Transfer& transfer) const {
  const Channel& channel = channels_[transfer.workers[0]];
  return transfer.workers.size() == 1 && channel.under_way > 0 && channel.set == transfer.set;
}

bool Channels::MayStart(const Transfer& transfer) const {
  for (const int worker : transfer.workers) {
    const Channel& channel = channels_[worker];
    if (channel.waiting.front().get() != &transfer || channel.under_way > 0) return false;
  }
  return true;
}

void Channels::StartNext(int worker) {
  Channel& channel = channels_[worker];
  while (!channel.waiting.empty() && MayStart(*channel.waiting.front())) {
    const std::shared_ptr<Transfer> next = channel.waiting.front();
    for (const int member : next->workers) channels_[member].waiting.pop_front();
    // The rest of its set may wait further back, if their receivers were ready later.
    const auto rest =
        std::stable_partition(channel.waiting.begin(), channel.waiting.end(),
                              [&](const auto& other) { return other->set != next->set; });
    const std::vector<std::shared_ptr<Transfer>> joining(rest, channel.waiting.end());
    channel.waiting.erase(rest, channel.waiting.end());
    StartNow(next);
    for (const auto& transfer : joining) StartNow(transfer);
  }
}

void Channels::StartNow(const std::shared_ptr<Transfer>& transfer) {
  for (const int worker : transfer->workers) {
    channels_[worker].set = transfer->set;
    ++channels_[worker].under_way;
  }
  Channel& first = channels_[transfer->workers[0]];
  transfer->job.seconds +=
      first.connection.StallSeconds(transfer->job, network_->now() - first.free_since);
  auto done = std::move(transfer->job.done);
  transfer->job.done = [this, transfer, distance = transfer->job.distance, done = std::move(done)] {
    for (const int worker : transfer->workers) {
      --channels_[worker].under_way;
      channels_[worker].free_since = network_->now();
    }
    for (const int worker : transfer->workers) StartNext(worker);
    network_->Later(distance, done);
  };
  network_->Start(std::move(transfer->job));
}

}  // namespace starling
