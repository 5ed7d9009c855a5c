// All-Reduce: the centralized baseline. Gradients are averaged over all workers, bucket by bucket
// while the backward pass goes on, and every worker makes the same update.
//
//   x <- x - lr d( 1/n sum_j g_j )
//
// With a narrower mixing.precision gradients are rounded to it, summed in it, and widened.
//
// With `compress_with_lr` a compressor gets lr g_j, and the mean is divided by lr. Its residual
// then keeps the size that it had as a step, whatever the schedule does later.
//
// A blockwise compressor without error feedback takes comm/quantized_all_reduce.h, unless messages
// or members may be lost. Otherwise every worker gets all messages (optim/exact_average.h).
//
// Traffic per step: one group sum of all workers. No state beside the parameters. Takes no
// topology.
#include <memory>

#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/allreduce/allreduce.pb.h"
#include "optim/exact_average.h"
#include "optim/quantized_average.h"

namespace starling {
namespace {

class Allreduce final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const AllreduceConfig& config,
                                                           const Context&) {
    return std::make_unique<Allreduce>(config.compress_with_lr());
  }

  explicit Allreduce(bool compress_with_lr) : compress_with_lr_(compress_with_lr) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.needs_topology = false;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = true;
    facts.state_is_shared = true;
    facts.equals_mean_gradient = true;
    facts.takes_mean_clipping = true;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    quantized_ = QuantizedAverage::CreateIfPossible(worker);
    if (quantized_ == nullptr) {
      ASSIGN_OR_RETURN(average_, ExactAverage::Create(worker, g.type));
    }
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    if (scales()) ops::Scale(info.lr, g(b));
    if (quantized_ != nullptr) return quantized_->Begin(info.step, b, g(b));
    return average_->Begin(info.step, b, g(b));
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    return UpdateByMeanGradient(info, [&](int b) -> absl::Status {
      RETURN_IF_ERROR(quantized_ != nullptr ? quantized_->End() : average_->End(b));
      if (scales()) ops::Scale(info.lr > 0 ? 1 / info.lr : 0, g(b));
      return absl::OkStatus();
    });
  }

  absl::Status OnMembership(const Membership& membership) override {
    if (quantized_ != nullptr) {
      quantized_->SetMembers(membership.living());
    } else {
      average_->SetMembers(membership);
    }
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    return average_ == nullptr ? absl::OkStatus() : average_->VisitState(visitor);
  }

 private:
  bool scales() const { return compress_with_lr_ && worker().mixing.compressor != nullptr; }

  const bool compress_with_lr_;
  std::unique_ptr<ExactAverage> average_;  // One of these two is null.
  std::unique_ptr<QuantizedAverage> quantized_;
};

STARLING_REGISTER_PLUGIN(
    Algorithm, Allreduce, AllreduceConfig,
    PluginFacts{"allreduce",
                "synchronous data parallelism (DDP): all-reduce of gradients in every step",
                "",
                {"ddp", "all_reduce"}});

}  // namespace
}  // namespace starling
