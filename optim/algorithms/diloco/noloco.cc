// NoLoCo: DiLoCo without a collective. After their local steps workers compare with their
// neighbours only, so nobody waits for everybody:
//
//   every step:     x_i <- x_i - lr d_i(x_i)            any optimizer
//   when it mixes:  D_i  = a_i - sum_j W_ij x_j         a_i: what the local steps started from
//                   a_i <- the outer step on D_i (outer_step.h)
//                   x_i <- a_i
//
// Kolehmainen et al., "NoLoCo: no-all-reduce low communication training method for large models",
// 2025, whose code has beta = gamma. The neighbours' anchors cancel out then, so that one vector is
// sent in place of two.
//
// Traffic: the mixer's, one vector in each mixing. State: a_i and b_i, each worker's own.
#include <memory>

#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/diloco/diloco.pb.h"
#include "optim/algorithms/diloco/outer_step.h"
#include "optim/mixer.h"

namespace starling {
namespace {

class Noloco final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const NolocoConfig& config,
                                                           const Context&) {
    return std::make_unique<Noloco>(config);
  }

  explicit Noloco(const NolocoConfig& config) : outer_(config) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = true;
    facts.own_pace = true;
    facts.usual_every_steps = "30 to 500";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::CreateShared(worker, x.type));
    RETURN_IF_ERROR(outer_.Start(x, worker.mixing));
    if (outer_.is_apart()) d_ = Arena(x.count, x.type);
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    return info.mixes ? mixer_->Begin(info.round, b, {x(b)}) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) {
      RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
      const Range& range = worker().layout->buckets[b];
      const Buffer d = d_.empty() ? x(b) : Part(d_.buffer(), b);
      RETURN_IF_ERROR(outer_.Difference(range, x(b), d));
      outer_.Take(range, d);
      RETURN_IF_ERROR(outer_.Move(a(b), x(b)));
    }
    return absl::OkStatus();
  }

  absl::Status Quiesce() override { return mixer_->Quiesce(); }

  // The momentum goes on, as the optimizer's does.
  absl::Status OnNewParameters() override {
    mixer_->Forget();
    for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(outer_.Move(x(b), a(b)));
    return absl::OkStatus();
  }

  // What mixing has put into the momentum sums to zero over those who took part, and not over those
  // who are there now.
  absl::Status OnMembership(const Membership& membership) override {
    outer_.Stop();
    return mixer_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(outer_.VisitState(visitor));
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  Buffer a(int bucket) const { return outer_.anchor(worker().layout->buckets[bucket]); }

  OuterStep outer_;
  Arena d_;  // D on the host; if it is empty, D takes the place of the mixed x
  std::unique_ptr<Mixer> mixer_;
};

STARLING_REGISTER_PLUGIN(Algorithm, Noloco, NolocoConfig,
                         PluginFacts{"noloco",
                                     "DiLoCo with gossip in place of the all-reduce",
                                     "Kolehmainen et al., 2025",
                                     {"gossip_diloco"}});

}  // namespace
}  // namespace starling
