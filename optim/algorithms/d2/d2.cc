// D2: gossip that cancels what the workers' data differ in, so that it reaches the common optimum
// with a constant learning rate. Like gossip it knows two orders.
//
//   ATC:  psi^t = x^t - lr_t g^t,      x^{t+1} = W ( x^t + psi^t - psi^{t-1} )
//   AWC:  psi^t = W x^t - lr_t g^t,    x^{t+1} = W x^t + psi^t - psi^{t-1}
//
// where g^t is the gradient at x^t, psi^{-1} = x^0, and psi is what the optimizer makes of the x
// that it is given. Without psi this reads
//
//   ATC:  x^{t+1} = W ( 2 x^t - x^{t-1} - lr_t g^t + lr_{t-1} g^{t-1} )
//   AWC:  x^{t+1} = W ( 2 x^t - x^{t-1} ) - lr_t g^t + lr_{t-1} g^{t-1}
//
// ATC is D2 (Tang, Lian, Yan, Zhang, Liu, "D2: decentralized training over decentralized data",
// ICML 2018, algorithm 1). With (I + W) / 2 in place of W, which mixing.gamma = 1/2 gives, ATC is
// Exact Diffusion (Yuan, Ying, Zhao, Sayed, IEEE Transactions on Signal Processing, 2019), and AWC
// is EXTRA (Shi, Ling, Wu, Yin, SIAM Journal on Optimization, 2015).
//
// W must be the same in every step, symmetric, and have only eigenvalues above -1/3. Those of
// (I + W) / 2 are. When workers leave or return, W is another one and the recursion begins anew
// with psi = x.
//
// Traffic: the mixer's, one vector per step. State: psi.
#include <memory>
#include <optional>
#include <vector>

#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/d2/d2.pb.h"
#include "optim/mixer.h"
#include "optim/order.pb.h"

namespace starling {
namespace {

class D2 final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const D2Config& config, const Context&) {
    return std::make_unique<D2>(config.order());
  }

  explicit D2(Order order) : awc_(order == AWC) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, awc_ ? Moment::kBucketReady : Moment::kStepEnd};
    facts.exchange.steps_later = awc_ ? 1 : 0;
    facts.needs_symmetric = true;
    facts.needs_static = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.own_local_rule = true;
    facts.takes_param_groups = true;  // The optimizer applies every learning rate.
    facts.variants = D2Config::descriptor()->FindFieldByNumber(D2Config::kOrderFieldNumber);
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::CreateShared(worker, x.type));
    ASSIGN_OR_RETURN(psi_, MakeArena(x.count, x.type, x.place));
    ops::Copy(x, psi_.buffer());
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    RETURN_IF_ERROR(AlgorithmBase::OnStepBegin(info));
    if (!awc_) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) {
      if (mixer_->in_flight(b) > 0) continue;
      RETURN_IF_ERROR(mixer_->Begin(info.round, b, {x(b)}));
    }
    return absl::OkStatus();
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    const Buffer psi = Part(psi_.buffer(), b);
    UpdateArgs update = UpdateOf(info, b);
    if (awc_) {
      RETURN_IF_ERROR(mixer_->End(b));
      update.mix = mixer_->sources(b, 0, x(b));
    }
    // psi becomes what the optimizer starts from, which is W x^t or x^t, minus psi^{t-1}.
    terms_.assign(update.mix.begin(), update.mix.end());
    if (terms_.empty()) terms_.push_back({1, x(b)});
    terms_.push_back({-1, psi});
    ops::WeightedSum(terms_, psi);
    RETURN_IF_ERROR(worker().optimizer->Update(update));
    ops::Copy(x(b), g(b));  // psi^t; the gradient has done its work
    ops::Add(psi, x(b));
    ops::Copy(g(b), psi);
    // AWC sends what the next step mixes. Without overlap it leaves that to the next OnStepBegin,
    // unless it is state.
    if (awc_ && !worker().mixing.overlap && !mixer_->sends_are_state()) return absl::OkStatus();
    const std::optional<int64_t> round = awc_ ? info.next_round : info.round;
    return round ? mixer_->Begin(*round, b, {x(b)}) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo&) override {
    if (awc_) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
    return absl::OkStatus();
  }

  absl::Status Quiesce() override { return mixer_->Quiesce(); }

  absl::Status OnMembership(const Membership& membership) override {
    for (int b = 0; b < buckets(); ++b) ops::Copy(x(b), Part(psi_.buffer(), b));
    return mixer_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(visitor->Visit("psi", psi_.buffer()));
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  const bool awc_;
  std::unique_ptr<Mixer> mixer_;
  Arena psi_;
  std::vector<Source> terms_;
};

STARLING_REGISTER_PLUGIN(
    Algorithm, D2, D2Config,
    PluginFacts{"d2",
                "gossip with bias correction for non-IID data; static symmetric W, plain sgd",
                "Tang et al., ICML 2018; Shi et al., SIAM J. Optim. 2015",
                {"d_squared"}});

}  // namespace
}  // namespace starling
