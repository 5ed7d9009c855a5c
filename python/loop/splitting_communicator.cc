#include "python/loop/splitting_communicator.h"

#include <utility>

#include "comm/live/members.h"
#include "comm/two_level_all_reduce.h"
#include "core/status.h"

namespace starling {

// The exchange of one slice, after which the replicas broadcast their slices to one another.
class SplittingCommunicator::SplitWork final : public AwaitedWork {
 public:
  SplitWork(SplittingCommunicator* comm, std::unique_ptr<Work> work, std::vector<Buffer> results,
            bool may_lapse, std::vector<Arrival> arrivals = {})
      : comm_(comm),
        work_(std::move(work)),
        results_(std::move(results)),
        arrivals_(std::move(arrivals)),
        may_lapse_(may_lapse),
        place_(comm->works_.insert(comm->works_.end(), this)) {}
  ~SplitWork() override { comm_->works_.erase(place_); }

  absl::Span<const Arrival> arrivals() const override { return arrivals_; }
  absl::Span<const int> lost() const override { return work_->lost(); }
  bool lapsed() const override { return lapsed_; }

 private:
  absl::Status Await() override {
    const IntraWorkerReplicas& replicas = comm_->replicas_;
    RETURN_IF_ERROR(work_->Wait());
    lapsed_ = work_->lapsed();
    if (may_lapse_ && replicas.any) RETURN_IF_ERROR(replicas.any(&lapsed_));
    if (lapsed_) return absl::OkStatus();
    for (const Buffer& result : results_) {
      for (int source = 0; source < replicas.count; ++source) {
        RETURN_IF_ERROR(replicas.broadcast(comm_->SliceOf(result, source), source));
      }
    }
    return absl::OkStatus();
  }

  SplittingCommunicator* const comm_;
  const std::unique_ptr<Work> work_;
  const std::vector<Buffer> results_;
  const std::vector<Arrival> arrivals_;
  const bool may_lapse_;
  const std::list<Work*>::iterator place_;
  bool lapsed_ = false;
};

SplittingCommunicator::SplittingCommunicator(Communicator* peers, IntraWorkerReplicas replicas)
    : Communicator(peers->rank(), peers->size(), peers->workers_per_node(), &peers->clock(),
                   peers->place()),
      peers_(peers),
      replicas_(std::move(replicas)) {}

void SplittingCommunicator::EndOfStep() {
  peers_->EndOfStep();
  for (Work* const work : works_) work->Wait().IgnoreError();  // Its owner's Wait returns that.
}

Buffer SplittingCommunicator::SliceOf(Buffer whole, int position) const {
  const Range range = PieceOf(whole.count, replicas_.count, position);
  return whole.Slice(range.offset, range.count);
}

// Replicas that differ by a rounding may encode differently, and their shares would not decode.
absl::Status SplittingCommunicator::AgreeOn(Buffer message) const {
  return message.type == DType::kByte ? replicas_.broadcast(message, 0) : absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Work>> SplittingCommunicator::AllReduceSum(
    absl::Span<const int> group, MessageKey key, Buffer values, const ExchangeOptions& options) {
  ASSIGN_OR_RETURN(auto work, peers_->AllReduceSum(group, key, OwnSlice(values), options));
  return std::make_unique<SplitWork>(this, std::move(work), std::vector{values}, options.may_lapse);
}

absl::StatusOr<std::unique_ptr<Work>> SplittingCommunicator::AllGather(
    absl::Span<const int> group, MessageKey key, absl::Span<const Buffer> parts,
    const ExchangeOptions& options) {
  if (options.traffic != Traffic::kTraining) return peers_->AllGather(group, key, parts, options);
  std::vector<Buffer> shares;
  std::vector<Buffer> results;
  for (size_t i = 0; i < parts.size(); ++i) {
    shares.push_back(OwnSlice(parts[i]));
    if (group[i] == rank()) {
      RETURN_IF_ERROR(AgreeOn(parts[i]));
    } else {
      results.push_back(parts[i]);
    }
  }
  ASSIGN_OR_RETURN(auto work, peers_->AllGather(group, key, shares, options));
  return std::make_unique<SplitWork>(this, std::move(work), std::move(results), false);
}

absl::StatusOr<std::unique_ptr<Work>> SplittingCommunicator::StartExchange(
    absl::Span<const Send> sends, absl::Span<const Receive> receives,
    const ExchangeOptions& options) {
  std::vector<Send> out;
  for (const Send& send : sends) {
    RETURN_IF_ERROR(AgreeOn(send.data));
    out.push_back({send.to, send.key, OwnSlice(send.data)});
  }
  std::vector<Receive> in;
  std::vector<Buffer> results;
  std::vector<Arrival> arrivals;
  for (const Receive& receive : receives) {
    in.push_back({receive.from, receive.key, OwnSlice(receive.into)});
    results.push_back(receive.into);
    arrivals.push_back({receive.from, receive.into.count});
  }
  ASSIGN_OR_RETURN(auto work, peers_->Exchange(out, in, options));
  return std::make_unique<SplitWork>(this, std::move(work), std::move(results), true,
                                     std::move(arrivals));
}

}  // namespace starling
