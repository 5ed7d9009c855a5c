#include "comm/backends/sim/world.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cluster/network/slow_start.h"
#include "comm/backends/sim/sums.h"
#include "comm/stage_streams.h"
#include "glog/logging.h"
#include "simgrid/s4u.hpp"

namespace starling {

// A worker that sleeps until something that it has begun is done.
struct World::Wakeup {
  simgrid::s4u::SemaphorePtr permits = simgrid::s4u::Semaphore::create(0);
  const Exchanging* awaited = nullptr;  // null while it does not wait

  void Signal() {
    awaited = nullptr;
    permits->release();
  }
};

World::World(int workers, int workers_per_node, const Transfers* transfers, SimNetwork* network,
             Clock* clock, const double* bytes_per_byte)
    : workers_per_node_(workers_per_node),
      transfers_(transfers),
      exchanges_(workers, network),
      activations_(workers, network, SlowStart(transfers->cluster())),
      gradients_(workers, network, SlowStart(transfers->cluster())),
      clock_(clock),
      bytes_per_byte_(bytes_per_byte),
      matcher_(workers),
      sums_(workers) {
  for (int worker = 0; worker < workers; ++worker) wakeups_.push_back(std::make_unique<Wakeup>());
}

World::~World() = default;

Channels& World::ChannelsFor(const MessageKey& key) {
  if (key.stream == kActivationsStream) return activations_;
  return key.stream == kGradientsStream ? gradients_ : exchanges_;
}

void World::Carry(Transfer transfer, Channels* channels, bool training) {
  if (!training) return transfer.job.done();
  channels->Add(std::move(transfer));
}

void World::Post(const std::shared_ptr<Begun>& exchange) {
  exchange->number = begun_++;
  for (const Matcher::Match& match : matcher_.Add(exchange)) Deliver(match);
  std::lock_guard<std::mutex> lock(mutex_);
  exchange->posting = false;
}

void World::Deliver(const Matcher::Match& match) {
  const Buffer& data = match.send().data;
  const Buffer& into = match.receive().into;
  const auto& sender = static_cast<const Begun&>(*match.sender.exchange);
  Exchanging& receiver = *match.receiver.exchange;
  if (data.bytes() > into.bytes()) {
    std::lock_guard<std::mutex> lock(mutex_);
    receiver.TooLong(match.receiver.index, sender.rank, data.bytes());
  } else if (data.count > 0 && data.place == Place::kHost) {
    std::memcpy(into.data, data.data, data.bytes());
  }
  Transfer transfer;
  transfer.workers = {sender.rank};
  transfer.set = sender.number;
  transfer.job =
      transfers_->Message(sender.rank, receiver.rank,
                          static_cast<double>(data.bytes()) * *bytes_per_byte_, sender.step);
  transfer.job.done = [this, match] { Arrived(match); };
  Carry(std::move(transfer), &ChannelsFor(match.send().key), sender.training);
}

void World::Arrived(const Matcher::Match& match) {
  Exchanging& sender = *match.sender.exchange;
  Exchanging& receiver = *match.receiver.exchange;
  bool sent_all, received_all;
  {
    std::lock_guard<std::mutex> lock(mutex_);
    sent_all = sender.Sent(match.sender.index);
    received_all = receiver.Received(match.receiver.index, {sender.rank, match.send().data.count});
  }
  if (sent_all) Finished(sender);
  if (received_all) Finished(receiver);
}

void World::Finished(const Exchanging& exchange) {
  Wakeup& wakeup = *wakeups_[exchange.rank];
  if (wakeup.awaited == &exchange) wakeup.Signal();
  if (exchange.completed && !exchange.posting && !exchange.cancelled) exchange.completed();
}

void World::PostSum(const std::shared_ptr<Begun>& sum) {
  sum->number = begun_++;
  sum->open = 1;
  const auto place = std::lower_bound(sum->group.begin(), sum->group.end(), sum->rank);
  CHECK(place != sum->group.end() && *place == sum->rank)
      << "worker " << sum->rank << " is not in its group";
  auto& sums = sums_[sum->group[0]];
  std::list<Gathering>& open = sums[sum->key];
  const auto same = [&](const Gathering& gathering) {
    const auto any = std::find_if(gathering.members.begin(), gathering.members.end(),
                                  [](const auto& member) { return member != nullptr; });
    return (*any)->group == sum->group;
  };
  auto found = std::find_if(open.begin(), open.end(), same);
  if (found == open.end()) {
    found = open.insert(open.end(), Gathering());
    found->members.resize(sum->group.size());
  }
  std::shared_ptr<Begun>& member = found->members[place - sum->group.begin()];
  CHECK(member == nullptr) << "worker " << sum->rank << " sums " << ToString(sum->key) << " twice";
  member = sum;
  if (++found->present == static_cast<int>(sum->group.size())) {
    auto members = std::move(found->members);
    open.erase(found);
    if (open.empty()) sums.erase(sum->key);
    AddUp(std::move(members));
  }
  std::lock_guard<std::mutex> lock(mutex_);
  sum->posting = false;
}

void World::AddUp(std::vector<std::shared_ptr<Begun>> members) {
  std::vector<Buffer> values;
  for (const auto& member : members) {
    values.push_back(member->values);
    member->summed = true;
  }
  SumInTwoLevels(members[0]->group, workers_per_node_, values);
  Transfer transfer;
  transfer.workers = members[0]->group;
  transfer.set = members.back()->number;
  transfer.job =
      transfers_->Sum(members[0]->group, static_cast<double>(values[0].bytes()) * *bytes_per_byte_,
                      members[0]->step);
  const bool training = members[0]->training;
  transfer.job.done = [this, members = std::move(members)] {
    {
      std::lock_guard<std::mutex> lock(mutex_);
      for (const auto& member : members) member->open = 0;
    }
    for (const auto& member : members) Finished(*member);
  };
  Carry(std::move(transfer), &exchanges_, training);
}

bool World::Done(const Begun& begun) const {
  std::lock_guard<std::mutex> lock(mutex_);
  return begun.done() || begun.given_up || aborted_.has_value();
}

absl::Status World::Wait(Begun* begun) {
  Wakeup& wakeup = *wakeups_[begun->rank];
  while (!Done(*begun)) {
    wakeup.awaited = begun;
    if (begun->patience == absl::InfiniteDuration()) {
      wakeup.permits->acquire();
      continue;
    }
    const double left =
        begun->began + absl::ToDoubleSeconds(begun->patience) - clock_->NowSeconds();
    const bool late = left <= 0 || wakeup.permits->acquire_timeout(left);
    if (!late) continue;
    // If the signal came at this very time, it has left a permit.
    if (wakeup.awaited == nullptr) wakeup.permits->acquire();
    wakeup.awaited = nullptr;
    std::lock_guard<std::mutex> lock(mutex_);
    begun->given_up = !begun->done();
  }
  if (begun->done()) return begun->Result();
  if (begun->given_up) {
    return absl::DeadlineExceededError(absl::StrCat("worker ", begun->rank, " waited ",
                                                    absl::FormatDuration(begun->patience), " for ",
                                                    Missing(*begun)));
  }
  return absl::AbortedError(*aborted_);
}

std::string World::Missing(const Begun& begun) const {
  if (begun.group.empty()) {
    std::lock_guard<std::mutex> lock(mutex_);
    return begun.Missing();
  }
  return absl::StrCat("the sum ", ToString(begun.key), " of workers ",
                      absl::StrJoin(begun.group, ", "));
}

void World::Cancel(const std::shared_ptr<Begun>& begun) {
  begun->cancelled = true;
  if (begun->done()) return;
  matcher_.Remove(*begun);
  if (begun->group.empty() || begun->summed) return;
  auto& sums = sums_[begun->group[0]];
  const auto open = sums.find(begun->key);
  for (auto gathering = open->second.begin(); gathering != open->second.end(); ++gathering) {
    const auto member = std::find(gathering->members.begin(), gathering->members.end(), begun);
    if (member == gathering->members.end()) continue;
    *member = nullptr;
    if (--gathering->present == 0) open->second.erase(gathering);
    break;
  }
  if (open->second.empty()) sums.erase(open);
}

void World::Abort(const absl::Status& reason) {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    if (aborted_.has_value()) return;
    aborted_ = std::string(reason.message());
  }
  for (const auto& wakeup : wakeups_) {
    if (wakeup->awaited != nullptr) wakeup->Signal();
  }
}

}  // namespace starling
