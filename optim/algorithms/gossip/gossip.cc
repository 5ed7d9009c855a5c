// Gossip: decentralized training with any local rule d over any topology.
//
//   AWC:  x_i <- sum_j W_ij x_j - lr d_i(x_i)            (gradient at the un-mixed x_i)
//   ATC:  x_i <- sum_j W_ij (x_j - lr d_j(x_j))
//
// With sgd this is D-PSGD (Lian et al., "Can decentralized algorithms outperform centralized
// algorithms?", NeurIPS 2017); with adam in the order AWC it is the decentralized Adam of Wang et
// al., "From promise to practice", ICLR 2025, whose schedule of exchanges this is: the exchange of
// a bucket starts as soon as the bucket is updated and is needed one step later.
//
// With consensus_power p workers mix ever less while the learning rate falls (adaptive consensus,
// DSGD-AC, arXiv 2602.02899):
//
//   gamma_t = gamma (lr_t / largest lr)^p                after warm-up, and gamma before
//
// When workers leave or return, stale mixings under way are dropped: their differences sum to zero.
//
// Traffic: the mixer's, one vector per step that mixes. No state beside the parameters.
#include <cmath>
#include <memory>
#include <optional>

#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/gossip/gossip.pb.h"
#include "optim/mixer.h"
#include "optim/order.pb.h"

namespace starling {
namespace {

class Gossip final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const GossipConfig& config,
                                                           const Context&) {
    return std::make_unique<Gossip>(config);
  }

  explicit Gossip(const GossipConfig& config)
      : awc_(config.order() == AWC), consensus_power_(config.consensus_power()) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, awc_ ? Moment::kBucketReady : Moment::kStepEnd};
    facts.exchange.steps_later = awc_ ? 1 : 0;
    facts.takes_staleness = awc_;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = true;
    // With consensus_power gamma follows the learning rate, which then differs between workers.
    facts.own_pace = consensus_power_ == 0;
    facts.variants = GossipConfig::descriptor()->FindFieldByNumber(GossipConfig::kOrderFieldNumber);
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    staleness_ = worker.mixing.staleness;
    sends_x_ = awc_ && worker.mixing.may_send_x && Mixer::CanSendInPlace(worker.mixing, x.type);
    if (sends_x_) {
      ASSIGN_OR_RETURN(mixer_, Mixer::CreateInPlace(worker, x.type));
      return AlgorithmBase::Start(worker, x, g);
    }
    ASSIGN_OR_RETURN(
        mixer_, Mixer::CreateShared(worker, x.type, /*stream=*/1, /*vectors=*/1,
                                    /*depth=*/staleness_ + 1,
                                    staleness_ > 0 ? Mixer::Form::kDifference : Mixer::Form::kSum));
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    RETURN_IF_ERROR(AlgorithmBase::OnStepBegin(info));
    mixer_->set_gamma(Gamma(info));
    if (!awc_ || !info.mixes) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) {
      // Where a run goes on with other rounds, what is under way has its number of before.
      if (mixer_->last_round(b) == info.round || mixer_->in_flight(b) > staleness_) continue;
      RETURN_IF_ERROR(mixer_->Begin(info.round, b, {x(b)}));
    }
    return absl::OkStatus();
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    UpdateArgs update = UpdateOf(info, b);
    if (awc_ && info.mixes && mixer_->in_flight(b) > staleness_) {
      RETURN_IF_ERROR(mixer_->End(b));
      update.mix = mixer_->sources(b, 0, x(b));
    }
    // AWC sends what the next step mixes, or later ones; ATC sends what this step mixes. Without
    // overlap AWC leaves that to the next OnStepBegin, unless it is state.
    std::optional<int64_t> round;
    if (awc_ && (worker().mixing.overlap || mixer_->sends_are_state())) round = info.next_round;
    if (!awc_ && info.mixes) round = info.round;
    if (sends_x_) round.reset();  // Between steps x may change.
    if (round) update.copy_to = mixer_->outgoing(b);
    RETURN_IF_ERROR(worker().optimizer->Update(update));
    return round ? mixer_->Begin(*round, b, {update.copy_to}) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (awc_ || !info.mixes) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
    return absl::OkStatus();
  }

  absl::Status Quiesce() override { return mixer_->Quiesce(); }

  absl::Status OnNewParameters() override {
    mixer_->Forget();
    return absl::OkStatus();
  }

  absl::Status OnMembership(const Membership& membership) override {
    return mixer_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  double Gamma(const StepInfo& info) const {
    const bool largest = info.warms_up || info.lr >= info.lr_max;
    const double share = largest ? 1 : info.lr / info.lr_max;
    return worker().mixing.gamma * std::pow(share, consensus_power_);
  }

  const bool awc_;
  const double consensus_power_;
  int staleness_ = 0;
  bool sends_x_ = false;
  std::unique_ptr<Mixer> mixer_;
};

STARLING_REGISTER_PLUGIN(
    Algorithm, Gossip, GossipConfig,
    PluginFacts{
        "gossip",
        "decentralized training: averages parameters with neighbours; any optimizer, AWC or ATC",
        "Lian et al., NeurIPS 2017; Wang et al., ICLR 2025",
        {"dpsgd", "d_psgd", "dsgd", "dadam"}});

}  // namespace
}  // namespace starling
