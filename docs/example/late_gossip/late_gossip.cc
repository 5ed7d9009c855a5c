// Every worker trains alone until start_step. From then on each step ends with an average over the
// neighbours:
//
//   x_i <- x_i - lr d_i                    before start_step
//   x_i <- sum_j W_ij (x_j - lr d_j)       from start_step on
//
// lr d_j is the step that worker j's optimizer makes, and W is the topology's matrix of this round.
#include <cstdint>
#include <memory>

#include "core/registry.h"
#include "core/status.h"
#include "docs/example/late_gossip/late_gossip.pb.h"
#include "optim/algorithm_base.h"
#include "optim/mixer.h"

namespace starling {
namespace {

class LateGossip final : public AlgorithmBase {
 public:
  // The config has been checked against the rules of its fields, and has all its defaults.
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const LateGossipConfig& config,
                                                           const Context&) {
    return std::make_unique<LateGossip>(config.start_step());
  }

  explicit LateGossip(int64_t start_step) : start_step_(start_step) {}

  // optim/algorithm.h says which facts an algorithm must state.
  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};  // starts, and is needed
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::Create(worker, x.type));
    return AlgorithmBase::Start(worker, x, g);
  }

  // The gradient of bucket b is complete, while the backward pass still computes the next ones.
  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    if (!Mixes(info)) return absl::OkStatus();
    return mixer_->Begin(info.round, b, {x(b)});  // This sends x and does not wait.
  }

  // The backward pass is over, so there is nothing left to do but to wait for the neighbours.
  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!Mixes(info)) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
    return absl::OkStatus();
  }

  // What the mixer remembers belongs to a checkpoint.
  absl::Status VisitState(StateVisitor* visitor) override {
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  bool Mixes(const StepInfo& info) const { return info.mixes && info.step >= start_step_; }

  const int64_t start_step_;
  std::unique_ptr<Mixer> mixer_;
};

STARLING_REGISTER_PLUGIN(Algorithm, LateGossip, LateGossipConfig,
                         PluginFacts{"late_gossip", "local training first, then gossip"});

}  // namespace
}  // namespace starling
