#include "optim/gatherer.h"

#include <numeric>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/memory/memory.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/round_conditions.h"

namespace starling {

Gatherer::Gatherer(const Worker& worker, DType type, uint16_t stream)
    : worker_(worker),
      sent_type_(worker.mixing.precision.value_or(type)),
      stream_(stream),
      members_(worker.count),
      flights_(worker.layout->buckets.size()) {
  std::iota(members_.begin(), members_.end(), 0);
}

absl::StatusOr<std::unique_ptr<Gatherer>> Gatherer::Create(const Worker& worker, DType type,
                                                           uint16_t stream) {
  const MixingOptions& mixing = worker.mixing;
  if (mixing.compressor != nullptr || mixing.rounds > 1 || mixing.staleness > 0) {
    return absl::FailedPreconditionError(
        "a gatherer delivers whole vectors of one round: leave out mixing.compressor, "
        "mixing.rounds and mixing.staleness");
  }
  return absl::WrapUnique(new Gatherer(worker, type, stream));
}

void Gatherer::SetMembers(const Membership& membership) {
  members_ = membership.living();
  worker_.topology = membership.topology;
}

absl::StatusOr<Buffer> Gatherer::Memory(size_t number, int bucket) {
  const Place place = worker_.place.value_or(worker_.comm->place());
  while (memory_.size() <= number) {
    ASSIGN_OR_RETURN(const Buffer more,
                     worker_.comm->Allocate(worker_.layout->size, sent_type_, place));
    memory_.push_back(more);
  }
  const Range& range = worker_.layout->buckets[bucket];
  return memory_[number].Slice(range.offset, range.count);
}

absl::Status Gatherer::ToNeighbours(const MessageKey& key, Buffer own) {
  size_t used = 1;
  Buffer sent = own;
  if (RoundConditions* const conditions = worker_.conditions) {
    if (conditions->is_forger()) {
      ASSIGN_OR_RETURN(sent, Memory(used++, key.bucket));
    }
    RETURN_IF_ERROR(conditions->Forge(worker_, key.round, key, own, sent));
  }
  const RoundView w = ViewOf(worker_, key.round);
  for (const Edge& edge : w.out) {
    if (edge.to != worker_.id) sends_.push_back({edge.to, key, sent});
  }
  std::vector<Message>& messages = flights_[key.bucket].messages;
  const double gamma = worker_.mixing.gamma;
  double own_weight = 1 - gamma;
  for (const Edge& edge : w.in) {
    Buffer into;
    if (edge.from != worker_.id) {
      ASSIGN_OR_RETURN(into, Memory(used++, key.bucket));
      receives_.push_back({edge.from, key, into});
    }
    if (edge.from == worker_.id || absl::c_binary_search(w.lost, edge.from)) {
      own_weight += gamma * edge.weight;
    } else {
      messages.push_back({edge.from, gamma * edge.weight, into});
    }
  }
  const auto is_later = [this](const Message& message) { return message.sender > worker_.id; };
  messages.insert(absl::c_find_if(messages, is_later), {worker_.id, own_weight, own});
  return absl::OkStatus();
}

absl::Status Gatherer::ToEveryone(const MessageKey& key, Buffer own) {
  absl::Span<const int> senders = members_, counted = members_;
  if (RoundConditions* const conditions = worker_.conditions) {
    RETURN_IF_ERROR(conditions->Forge(worker_, conditions->mixing(), key, own, own));
    senders = conditions->Sampled(conditions->mixing());
    counted = conditions->Counted(conditions->mixing());
  }
  size_t used = 1;
  for (const int sender : senders) {
    Buffer values = own;
    if (sender == worker_.id) {
      for (const int to : members_) {
        if (to != sender) sends_.push_back({to, key, own});
      }
    } else {
      ASSIGN_OR_RETURN(values, Memory(used++, key.bucket));
      receives_.push_back({sender, key, values});
    }
    if (!absl::c_binary_search(counted, sender)) continue;
    flights_[key.bucket].messages.push_back(
        {sender, 1.0 / static_cast<double>(counted.size()), values});
  }
  return absl::OkStatus();
}

absl::Status Gatherer::Begin(int64_t round, int bucket, Buffer values) {
  Flight& flight = flights_[bucket];
  flight.messages.clear();
  sends_.clear();
  receives_.clear();
  ASSIGN_OR_RETURN(const Buffer own, Memory(0, bucket));
  ops::Convert(values, own);
  const MessageKey key{stream_, round, bucket, 0};
  RETURN_IF_ERROR(worker_.topology != nullptr ? ToNeighbours(key, own) : ToEveryone(key, own));
  if (sends_.empty() && receives_.empty()) return absl::OkStatus();
  ExchangeOptions options;
  options.deadline = worker_.mixing.deadline;
  options.paired = true;
  ASSIGN_OR_RETURN(flight.work, worker_.comm->Exchange(sends_, receives_, options));
  return worker_.mixing.overlap ? absl::OkStatus() : End(bucket);
}

absl::Status Gatherer::End(int bucket) {
  const std::unique_ptr<Work> work = std::move(flights_[bucket].work);
  return work == nullptr ? absl::OkStatus() : work->Wait();
}

}  // namespace starling
