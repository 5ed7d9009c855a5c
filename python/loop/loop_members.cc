#include "python/loop/loop_members.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "comm/live/replayed_members.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {

LoopMembers::LoopMembers(std::shared_ptr<const LoopPlan> plan, int rank,
                         std::unique_ptr<Members> members)
    : plan_(std::move(plan)),
      members_(std::move(members)),
      between_steps_(rank, plan_->config.workers(), Place::kHost, members_.get()),
      elastic_(members_.get(), plan_->config.workers(), plan_->topology.get()) {}

absl::StatusOr<std::unique_ptr<LoopMembers>> LoopMembers::Replay(
    const std::shared_ptr<const LoopPlan>& plan, int rank, int shard,
    std::unique_ptr<TorchTransport> transport) {
  auto world = std::make_unique<TorchCommunicator>(rank, *plan, transport.get());
  ASSIGN_OR_RETURN(auto members, MakeReplayedMembers(plan->members->history, world.get(), shard));
  auto replay = std::make_unique<LoopMembers>(plan, rank, std::move(members));
  replay->transport_ = std::move(transport);
  replay->world_ = std::move(world);
  return replay;
}

int64_t LoopMembers::BoundaryAfter(int64_t step) {
  if (plan_->tunes_interval) return step + 1;  // Nobody knows the next mixing in advance.
  if (step >= asked_ && step < boundary_) return boundary_;
  const int64_t in_flight = plan_->facts.steps_in_flight;
  int64_t mixing = std::max<int64_t>(step - in_flight, 0);
  while (!plan_->mixing_steps.MixingIn(mixing)) ++mixing;
  asked_ = step;
  boundary_ = mixing + in_flight + 1;
  return boundary_;
}

absl::StatusOr<std::optional<int64_t>> LoopMembers::BeforeStep(int64_t step,
                                                               ElasticWorker::Loop* loop) {
  return elastic_.BeforeStep(
      step, [this](int64_t after) { return BoundaryAfter(after); }, loop);
}

absl::StatusOr<std::vector<int>> LoopMembers::Sum(Buffer values, int64_t round) {
  std::vector<int> counted = elastic_.membership().living();
  if (!absl::c_linear_search(counted, between_steps_.rank())) {
    return std::vector<int>{between_steps_.rank()};
  }
  ASSIGN_OR_RETURN(const auto work,
                   between_steps_.AllReduceSum(counted, {kCollectivesStream, round}, values, {}));
  RETURN_IF_ERROR(Await(work.get(), values, &counted));
  return counted;
}

absl::StatusOr<std::vector<int>> LoopMembers::Gather(Buffer table) {
  std::vector<int> counted = elastic_.membership().living();
  if (!absl::c_linear_search(counted, between_steps_.rank())) {
    return std::vector<int>{between_steps_.rank()};
  }
  const int64_t row_bytes = table.count / static_cast<int64_t>(counted.size());
  std::vector<Buffer> rows;
  for (int64_t at = 0; at < table.count; at += row_bytes)
    rows.push_back(table.Slice(at, row_bytes));
  ASSIGN_OR_RETURN(const auto work,
                   between_steps_.AllGather(counted, {kCollectivesStream, 0}, rows, {}));
  RETURN_IF_ERROR(Await(work.get(), table, &counted));
  return counted;
}

absl::Status LoopMembers::Await(Work* work, Buffer result, std::vector<int>* counted) {
  if (!work->Wait().ok()) members_->Leave(/*waits=*/false);  // They may still read its input.
  RETURN_IF_ERROR(work->Wait());
  // The result's memory would be kept for a call that is rare, and may be of the model's size.
  between_steps_.TakeScratch(result.count, result.type, Place::kHost).IgnoreError();
  for (const int lost : work->lost()) counted->erase(absl::c_find(*counted, lost));
  return absl::OkStatus();
}

}  // namespace starling
