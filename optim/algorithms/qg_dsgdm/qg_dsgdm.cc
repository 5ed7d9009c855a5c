// Quasi-global momentum: a momentum of what the parameters did, mixing included, instead of what
// the local gradients were. It follows the direction of all workers without sending it.
//
//   v <- beta m + g_i(x)                          m = 0 at the start
//   x' = W ( x - lr v )                           with nesterov: W ( x - lr (g + beta v) )
//   m <- mu m + (1 - mu) (x - x') / lr
//   x <- x'
//
// Lin, Karimireddy, Stich, Jaggi, "Quasi-global momentum: accelerating decentralized deep learning
// on heterogeneous data", ICML 2021, algorithm 1 (QG-DSGDm, QG-DSGDm-N). Where lr is 0 the quotient
// means nothing, and m stays. With parameter groups, lr is each tensor's own.
//
// When workers leave or return, m begins anew with 0: what mixing with others has put into it sums
// to zero over all who took part, not over those who are there.
//
// Traffic: the mixer's, one vector per step that mixes. State: m.
#include <memory>
#include <vector>

#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/qg_dsgdm/qg_dsgdm.pb.h"
#include "optim/mixer.h"

namespace starling {
namespace {

// Adjacent tensors of a bucket that share a learning rate.
struct Piece {
  Range range;  // within the bucket
  double lr_factor;

  Buffer Of(Buffer bucket) const { return bucket.Slice(range.offset, range.count); }
};

std::vector<std::vector<Piece>> PiecesOf(const Worker& worker) {
  const Layout& layout = *worker.layout;
  std::vector<std::vector<Piece>> by_bucket;
  auto tensor = layout.tensors.begin();
  for (const Range& bucket : layout.buckets) {
    std::vector<Piece> pieces = {{{0, bucket.count}, 1}};
    const int64_t end = bucket.offset + bucket.count;
    for (; tensor != layout.tensors.end() && tensor->offset < end; ++tensor) {
      const double factor =
          LrFactor(GroupOf(worker.param_groups, tensor->name), worker.optimizer->lr());
      Piece& last = pieces.back();
      if (factor == last.lr_factor) continue;
      last.range.count = tensor->offset - bucket.offset - last.range.offset;
      if (last.range.count == 0) pieces.pop_back();
      pieces.push_back({{tensor->offset - bucket.offset, end - tensor->offset}, factor});
    }
    by_bucket.push_back(pieces);
  }
  return by_bucket;
}

class QgDsgdm final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const QgDsgdmConfig& config,
                                                           const Context&) {
    return std::make_unique<QgDsgdm>(config);
  }

  explicit QgDsgdm(const QgDsgdmConfig& config)
      : beta_(config.beta()), mu_(config.mu()), nesterov_(config.nesterov()) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = true;
    facts.own_local_rule = true;
    facts.takes_param_groups = true;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::CreateShared(worker, x.type));
    ASSIGN_OR_RETURN(momentum_, MakeArena(x.count, x.type, x.place));
    pieces_ = PiecesOf(worker);
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    UpdateArgs update = UpdateOf(info, b);
    // Nesterov's step, g + beta (beta m + g), is (1 + beta) times this gradient. The optimizer adds
    // weight decay to the gradient, so that the factor has to be the learning rate's.
    const double factor = nesterov_ ? 1 + beta_ : 1;
    ops::Axpy(beta_ * (nesterov_ ? beta_ / factor : 1), m(b), update.gradient);
    update.lr *= factor;
    // m takes in x now, and gives back x' at the end of the step.
    for (const Piece& piece : pieces_[b]) {
      const double lr = info.lr * piece.lr_factor;
      if (lr == 0) continue;
      ops::WeightedSum({{mu_, piece.Of(m(b))}, {Gain(lr), piece.Of(x(b))}}, piece.Of(m(b)));
    }
    if (info.mixes) update.copy_to = mixer_->outgoing(b);
    RETURN_IF_ERROR(worker().optimizer->Update(update));
    return info.mixes ? mixer_->Begin(info.round, b, {update.copy_to}) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    for (int b = 0; b < buckets(); ++b) {
      if (info.mixes) RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
      for (const Piece& piece : pieces_[b]) {
        const double lr = info.lr * piece.lr_factor;
        if (lr != 0) ops::Axpy(-Gain(lr), piece.Of(x(b)), piece.Of(m(b)));
      }
    }
    return absl::OkStatus();
  }

  absl::Status OnMembership(const Membership& membership) override {
    ops::Zero(momentum_.buffer());
    return mixer_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(visitor->Visit("momentum", momentum_.buffer()));
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  Buffer m(int bucket) const { return Part(momentum_.buffer(), bucket); }
  double Gain(double lr) const { return (1 - mu_) / lr; }

  const double beta_, mu_;
  const bool nesterov_;
  std::unique_ptr<Mixer> mixer_;
  Arena momentum_;
  std::vector<std::vector<Piece>> pieces_;  // by bucket
};

STARLING_REGISTER_PLUGIN(Algorithm, QgDsgdm, QgDsgdmConfig,
                         PluginFacts{
                             "qg_dsgdm",
                             "gossip with quasi-global momentum, for non-IID data; takes plain sgd",
                             "Lin et al., ICML 2021",
                             {"quasi_global_momentum"}});

}  // namespace
}  // namespace starling
