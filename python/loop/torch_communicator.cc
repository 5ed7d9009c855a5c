#include "python/loop/torch_communicator.h"

#include <functional>
#include <string>

#include "core/clock.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

// A torch.distributed operation in flight. It is done only after Wait, because gloo does not report
// completion earlier.
class TorchWork final : public Work {
 public:
  explicit TorchWork(std::function<absl::Status()> wait, std::vector<Arrival> arrivals = {})
      : wait_(std::move(wait)), arrivals_(std::move(arrivals)) {}

  bool Done() override { return result_.has_value(); }
  absl::Status Wait() override {
    if (!result_) result_ = wait_();
    return *result_;
  }
  absl::Span<const Arrival> arrivals() const override { return arrivals_; }
  std::string Missing() const override { return "torch.distributed"; }

 private:
  const std::function<absl::Status()> wait_;
  const std::vector<Arrival> arrivals_;
  std::optional<absl::Status> result_;
};

}  // namespace

TorchCommunicator::TorchCommunicator(int rank, const LoopPlan& plan, TorchTransport* transport)
    // A replay adds as sites do: on the host, in the order of the ranks.
    : Communicator(rank, plan.config.workers(), plan.members ? 1 : plan.config.workers_per_node(),
                   &WallClock(), plan.on_gpu && !plan.members ? Place::kDevice : Place::kHost),
      transport_(transport),
      overlaps_(plan.facts.exchange.steps_later > 0 && plan.config.mixing().overlap()) {}

TorchCommunicator::TorchCommunicator(int rank, int size, Place place, TorchTransport* transport)
    : Communicator(rank, size, 1, &WallClock(), place), transport_(transport), overlaps_(false) {}

absl::StatusOr<std::unique_ptr<Work>> TorchCommunicator::StartExchange(
    absl::Span<const Send> sends, absl::Span<const Receive> receives, const ExchangeOptions&) {
  TorchTransport::Messages out;
  TorchTransport::Messages in;
  std::vector<Arrival> arrivals;
  for (const Send& send : sends) {
    if (send.data.count > 0) out.emplace_back(send.to, send.data);
  }
  for (const Receive& receive : receives) {
    if (receive.from == kAnyone) {
      return absl::UnimplementedError("torch.distributed cannot receive from any worker");
    }
    if (receive.into.count > 0) in.emplace_back(receive.from, receive.into);
    arrivals.push_back({receive.from, receive.into.count});
  }
  ASSIGN_OR_RETURN(const int64_t ticket, transport_->Exchange(out, in));
  return std::make_unique<TorchWork>([this, ticket] { return transport_->Wait(ticket); },
                                     std::move(arrivals));
}

absl::StatusOr<std::unique_ptr<Work>> TorchCommunicator::AllReduceSum(
    absl::Span<const int> group, MessageKey key, Buffer values, const ExchangeOptions& options) {
  const auto members = static_cast<int64_t>(group.size());
  if (members == 1 || values.count == 0) return std::make_unique<TorchWork>(absl::OkStatus);
  ASSIGN_OR_RETURN(const std::optional<int64_t> ticket, transport_->AllReduce(group, values));
  if (ticket) {
    recorder().Count(2 * (members - 1) * values.bytes() / members, options.traffic);
    return std::make_unique<TorchWork>([this, ticket] { return transport_->Wait(*ticket); });
  }
  if (members > 2 || !overlaps_) {  // Its phases keep their order only if nothing comes between.
    ASSIGN_OR_RETURN(auto sum, Communicator::AllReduceSum(group, key, values, options));
    RETURN_IF_ERROR(sum->Wait());
    return sum;
  }
  // A pair needs one phase if each sends all that it has.
  const int other = group[0] + group[1] - rank();
  ASSIGN_OR_RETURN(Arena memory, TakeScratch(values.count, values.type, values.place));
  const auto scratch = std::make_shared<Arena>(std::move(memory));
  const Buffer theirs = scratch->buffer().Slice(0, values.count);
  ASSIGN_OR_RETURN(const std::shared_ptr<Work> swap,
                   Exchange({{other, key, values}}, {{other, key, theirs}}, options));
  return std::make_unique<TorchWork>([this, swap, scratch, theirs, values]() -> absl::Status {
    RETURN_IF_ERROR(swap->Wait());
    ops::WeightedSum({{1, values}, {1, theirs}}, values);
    ReturnScratch(std::move(*scratch));
    return absl::OkStatus();
  });
}

}  // namespace starling
