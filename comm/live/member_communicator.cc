#include "comm/live/member_communicator.h"

#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "core/clock.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

// Holds what an exchange has on the host, and brings its results to where they belong.
class StagedWork final : public AwaitedWork {
 public:
  explicit StagedWork(Communicator* comm) : comm_(comm) {}

  // Returns a buffer on the host in place of `values`.
  absl::StatusOr<Buffer> Stage(Buffer values, bool is_sent, bool is_received) {
    if (values.place == Place::kHost) return values;
    ASSIGN_OR_RETURN(memory_.emplace_back(),
                     comm_->TakeScratch(values.count, values.type, Place::kHost));
    const Buffer staged = memory_.back().buffer().Slice(0, values.count);
    if (is_sent) RETURN_IF_ERROR(Copy(values, staged));
    if (is_received) landings_.emplace_back(staged, values);
    return staged;
  }

  absl::Status StartCollective(Members* members, absl::Span<const int> group, MessageKey key,
                               Buffer own, absl::Span<const Buffer> parts) {
    collective_ = std::make_shared<Collective>();
    Collective& all = *collective_;
    all.gathers = !parts.empty();
    all.group.assign(group.begin(), group.end());
    all.key = key;
    const int64_t results = own.count * (all.gathers ? static_cast<int64_t>(group.size()) : 1);
    ASSIGN_OR_RETURN(all.memory, comm_->TakeScratch(own.count + results, own.type, Place::kHost));
    all.own = all.memory.buffer().Slice(0, own.count);
    all.result = all.memory.buffer().Slice(own.count, results);
    RETURN_IF_ERROR(Copy(own, all.own));
    if (!all.gathers) landings_.emplace_back(all.result, own);
    for (size_t i = 0; i < parts.size(); ++i) {
      if (group[i] == comm_->rank()) continue;
      landings_.emplace_back(all.result.Slice(static_cast<int64_t>(i) * own.count, own.count),
                             parts[i]);
    }
    ASSIGN_OR_RETURN(work_, members->Start(collective_));
    return absl::OkStatus();
  }

  absl::Status StartGossip(Members* members, const GossipExchange& gossip) {
    for (const Receive& one : gossip.receives) arrivals_.push_back({one.from, one.into.count});
    ASSIGN_OR_RETURN(work_, members->Start(gossip));
    return absl::OkStatus();
  }

  absl::Span<const Arrival> arrivals() const override { return arrivals_; }
  absl::Span<const int> lost() const override { return lost_; }
  bool lapsed() const override { return lapsed_; }

 private:
  static absl::Status Copy(Buffer from, Buffer to) {
    ops::Copy(from, to);
    return from.place == to.place ? absl::OkStatus() : LinkedDevice()->Wait(CurrentQueue());
  }

  absl::Status Await() override {
    const absl::Status status = work_->Wait();
    lapsed_ = absl::IsCancelled(status);
    if (!lapsed_) RETURN_IF_ERROR(status);
    work_.reset();
    for (const auto& [from, to] : landings_) {
      if (!lapsed_) RETURN_IF_ERROR(Copy(from, to));
    }
    if (collective_ != nullptr) {
      lost_ = collective_->lost;
      memory_.push_back(std::move(collective_->memory));
    }
    for (Arena& memory : memory_) comm_->ReturnScratch(std::move(memory));
    return absl::OkStatus();
  }

  Communicator* const comm_;
  std::vector<Arena> memory_;
  std::shared_ptr<Collective> collective_;
  std::vector<std::pair<Buffer, Buffer>> landings_;
  std::vector<Arrival> arrivals_;
  std::vector<int> lost_;
  bool lapsed_ = false;
  std::unique_ptr<Work> work_;  // destroyed before the memory
};

}  // namespace

MemberCommunicator::MemberCommunicator(int rank, int size, Place place, Members* members)
    : Communicator(rank, size, /*workers_per_node=*/1, &WallClock(), place), members_(members) {}

absl::StatusOr<std::unique_ptr<Work>> MemberCommunicator::AllReduceSum(
    absl::Span<const int> group, MessageKey key, Buffer values, const ExchangeOptions& options) {
  const auto members = static_cast<int64_t>(group.size());
  recorder().Count(2 * (members - 1) * values.bytes() / members, options.traffic);
  auto work = std::make_unique<StagedWork>(this);
  if (!options.may_lapse) {
    RETURN_IF_ERROR(work->StartCollective(members_, group, key, values, {}));
    return work;
  }
  GossipExchange gossip;
  gossip.group.assign(group.begin(), group.end());
  gossip.key = key;
  ASSIGN_OR_RETURN(gossip.values, work->Stage(values, /*is_sent=*/true, /*is_received=*/true));
  RETURN_IF_ERROR(work->StartGossip(members_, gossip));
  return work;
}

absl::StatusOr<std::unique_ptr<Work>> MemberCommunicator::AllGather(
    absl::Span<const int> group, MessageKey key, absl::Span<const Buffer> parts,
    const ExchangeOptions& options) {
  const Buffer own = parts[absl::c_find(group, rank()) - group.begin()];
  recorder().Count(static_cast<int64_t>(group.size() - 1) * own.bytes(), options.traffic);
  auto work = std::make_unique<StagedWork>(this);
  RETURN_IF_ERROR(work->StartCollective(members_, group, key, own, parts));
  return work;
}

absl::StatusOr<std::unique_ptr<Work>> MemberCommunicator::StartExchange(
    absl::Span<const Send> sends, absl::Span<const Receive> receives, const ExchangeOptions&) {
  auto work = std::make_unique<StagedWork>(this);
  GossipExchange gossip;
  gossip.sends.assign(sends.begin(), sends.end());
  gossip.receives.assign(receives.begin(), receives.end());
  for (size_t i = 0; i < sends.size(); ++i) {
    if (i > 0 && sends[i].data.data == sends[i - 1].data.data) {  // to another neighbour
      gossip.sends[i].data = gossip.sends[i - 1].data;
      continue;
    }
    ASSIGN_OR_RETURN(gossip.sends[i].data,
                     work->Stage(sends[i].data, /*is_sent=*/true, /*is_received=*/false));
  }
  for (Receive& receive : gossip.receives) {
    ASSIGN_OR_RETURN(receive.into,
                     work->Stage(receive.into, /*is_sent=*/false, /*is_received=*/true));
  }
  RETURN_IF_ERROR(work->StartGossip(members_, gossip));
  return work;
}

}  // namespace starling
