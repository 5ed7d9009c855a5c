#include "comm/live/member_communicator.h"

#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "comm/streams.h"
#include "comm/two_level_all_reduce.h"
#include "core/clock.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

// An exchange that stages device buffers in host memory, and copies the results back.
class StagedWork final : public AwaitedWork {
 public:
  explicit StagedWork(Communicator* comm, bool lends = false) : comm_(comm), lends_(lends) {}
  ~StagedWork() override {
    if (recorded_) comm_->recorder().Ended(*recorded_);
    comm_->ReturnScratch(std::move(lent_sum_));
  }

  absl::Status WaitForSumAnywhere(Buffer* values) override {
    if (Done() || collective_ == nullptr || collective_->gathers || values->place != Place::kHost) {
      return Wait();
    }
    result_copies_.clear();
    *values = collective_->result;
    return Wait();
  }

  // Records a sum or a gather, which does not pass Communicator::Exchange.
  void Record(absl::Span<const Send> sends, Traffic traffic) {
    if (!sends.empty()) recorded_ = comm_->recorder().Started(sends, {}, traffic);
  }

  // Returns a buffer on the host in place of `values`.
  absl::StatusOr<Buffer> Stage(Buffer values, bool is_sent, bool is_received) {
    if (values.place == Place::kHost) return values;
    ASSIGN_OR_RETURN(memory_.emplace_back(),
                     comm_->TakeScratch(values.count, values.type, Place::kHost));
    const Buffer staged = memory_.back().buffer().Slice(0, values.count);
    if (is_sent) RETURN_IF_ERROR(Copy(values, staged));
    if (is_received) result_copies_.emplace_back(staged, values);
    return staged;
  }

  absl::Status StartCollective(Members* members, absl::Span<const int> group, MessageKey key,
                               Buffer own, absl::Span<const Buffer> parts, bool measures,
                               const ExchangeOptions& options) {
    collective_ = std::make_shared<Collective>();
    Collective& all = *collective_;
    all.gathers = !parts.empty();
    all.may_be_packed = options.may_be_packed;
    all.group.assign(group.begin(), group.end());
    all.key = key;
    all.measures = measures;
    if (measures) all.timeout = options.deadline;
    const int64_t results = own.count * (all.gathers ? static_cast<int64_t>(group.size()) : 1);
    const int64_t copied = lends_ && own.place == Place::kHost ? 0 : own.count;
    ASSIGN_OR_RETURN(all.memory, comm_->TakeScratch(copied + results, own.type, Place::kHost));
    all.own = copied < own.count ? own : all.memory.buffer().Slice(0, copied);
    all.result = all.memory.buffer().Slice(copied, results);
    if (copied > 0) RETURN_IF_ERROR(Copy(own, all.own));
    if (!all.gathers) result_copies_.emplace_back(all.result, own);
    for (size_t i = 0; i < parts.size(); ++i) {
      if (group[i] == comm_->rank()) continue;
      result_copies_.emplace_back(all.result.Slice(static_cast<int64_t>(i) * own.count, own.count),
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
    Recorder& recorder = comm_->recorder();
    if (recorded_) recorder.WaitBegins([this] { return Missing(); });
    const absl::Status status = work_->Wait();
    if (recorded_) {
      recorder.WaitEnds();
      recorder.Ended(*recorded_);
    }
    lapsed_ = absl::IsCancelled(status);
    if (!lapsed_) RETURN_IF_ERROR(status);
    work_.reset();
    for (const auto& [from, to] : result_copies_) {
      if (!lapsed_) RETURN_IF_ERROR(Copy(from, to));
    }
    if (collective_ != nullptr) {
      lost_ = collective_->lost;
      const bool is_lent = !collective_->gathers && result_copies_.empty();
      if (is_lent) {
        lent_sum_ = std::move(collective_->memory);
      } else {
        memory_.push_back(std::move(collective_->memory));
      }
    }
    for (Arena& memory : memory_) comm_->ReturnScratch(std::move(memory));
    return absl::OkStatus();
  }

  Communicator* const comm_;
  const bool lends_;  // whether a collective reads its input in place
  std::vector<Arena> memory_;
  Arena lent_sum_;
  std::shared_ptr<Collective> collective_;
  std::vector<std::pair<Buffer, Buffer>> result_copies_;
  std::vector<Arrival> arrivals_;
  std::vector<int> lost_;
  bool lapsed_ = false;
  std::optional<int64_t> recorded_;
  std::unique_ptr<Work> work_;  // destroyed before the memory
};

// Returns sends of the sizes that TwoLevelAllReduce has for each peer.
std::vector<Send> SendsOfSum(const Communicator& comm, absl::Span<const int> group, MessageKey key,
                             Buffer values) {
  std::vector<Send> sends;
  const auto add_level = [&](const std::vector<int>& members, int64_t count) {
    const int size = static_cast<int>(members.size());
    const int own = static_cast<int>(absl::c_find(members, comm.rank()) - members.begin());
    const int64_t kept = PieceOf(count, size, own).count;
    for (int i = 0; i < size; ++i) {
      if (i != own)
        sends.push_back(
            {members[i], key, {nullptr, PieceOf(count, size, i).count + kept, values.type}});
    }
    return std::pair(own, kept);
  };
  const auto machines = MembersByMachine(group, comm.workers_per_node());
  const auto has_own = [&](const auto& row) { return absl::c_linear_search(row, comm.rank()); };
  const auto [column, chunk] = add_level(*absl::c_find_if(machines, has_own), values.count);
  std::vector<int> across;
  across.reserve(machines.size());
  for (const std::vector<int>& machine : machines) across.push_back(machine[column]);
  add_level(across, chunk);
  return sends;
}

}  // namespace

MemberCommunicator::MemberCommunicator(int rank, int size, Place place, Members* members)
    : Communicator(rank, size, /*workers_per_node=*/1, &WallClock(), place), members_(members) {}

MemberCommunicator::MemberCommunicator(int rank, int size, int workers_per_node, Members* members,
                                       Communicator* world)
    : Communicator(rank, size, workers_per_node, world == nullptr ? &WallClock() : &world->clock(),
                   world == nullptr ? Place::kHost : world->place()),
      members_(members),
      world_(world),
      is_trainers_(true) {}

absl::StatusOr<std::unique_ptr<Work>> MemberCommunicator::AllReduceSum(
    absl::Span<const int> group, MessageKey key, Buffer values, const ExchangeOptions& options) {
  auto work = std::make_unique<StagedWork>(this, /*lends=*/!is_trainers_);
  work->Record(SendsOfSum(*this, group, key, values), options.traffic);
  if (!options.may_lapse) {
    RETURN_IF_ERROR(work->StartCollective(members_, group, key, values, {},
                                          is_trainers_ && key.stream == kCollectivesStream,
                                          options));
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
  std::vector<Send> sends;
  for (const int other : group) {
    if (other != rank()) sends.push_back({other, key, own});
  }
  auto work = std::make_unique<StagedWork>(this, /*lends=*/!is_trainers_);
  work->Record(sends, options.traffic);
  RETURN_IF_ERROR(
      work->StartCollective(members_, group, key, own, parts, /*measures=*/false, options));
  return work;
}

absl::StatusOr<std::unique_ptr<Work>> MemberCommunicator::StartExchange(
    absl::Span<const Send> sends, absl::Span<const Receive> receives,
    const ExchangeOptions& options) {
  auto work = std::make_unique<StagedWork>(this);
  GossipExchange gossip;
  gossip.traffic = options.traffic;
  if (!sends.empty() || !receives.empty())
    gossip.key = sends.empty() ? receives[0].key : sends[0].key;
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
