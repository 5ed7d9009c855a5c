// Consensus control: gossip that mixes again, within a step, until the workers are close enough.
//
//   x_i <- x_i - lr d_i(x_i)
//   repeat  x_i <- sum_j W_ij x_j  until  Xi <= target,     Xi^2 = 1/n sum_i |x_i - x_mean|^2
//
// Kong, Lin, Koloskova, Jaggi, Stich, "Consensus control for decentralized deep learning", ICML
// 2021. Their targets are shares of the distance that the same run has without control, which grows
// and falls with the learning rate. With relative_target r the algorithm measures that itself:
//
//   target_t = r lr_t mean(Xi / lr)       over the 33rd to 64th mixing under control
//
// Until then it is plain gossip. Where the learning rate is 0 nothing drives workers apart, and
// they mix once.
//
// All workers must decide alike. So after each mixing they form one small sum, of the same 4096
// parameters s_i of each of them, drawn anew, and of their squares. It has equal bits everywhere:
//
//   Xi^2 = size / 4096 (1/n sum_i |s_i|^2 - |1/n sum_i s_i|^2)
//
// The subtraction loses distances that are below 1e-8 of the parameters' own size.
//
// Traffic: for each mixing the mixer's, one vector, and one group sum of 33 KB over all workers.
// Both count as training, because the algorithm cannot do without. Where only time is simulated
// there is no distance, so that workers mix once. State: how many rounds there have been, and with
// relative_target what was measured. When workers leave or return, both begin anew.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/device/deferred_number.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/consensus_control/consensus_control.pb.h"
#include "optim/mixer.h"

namespace starling {
namespace {

constexpr int64_t kSampled = 4096;
constexpr int64_t kInARow = 64;        // sampled parameters that lie beside each other
constexpr int64_t kPlainMixings = 64;  // before relative_target means something
constexpr double kDefaultShare = 0.5;

class ConsensusControl final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const ConsensusControlConfig& config,
                                                           const Context&) {
    if (config.has_target() && config.has_relative_target()) {
      return absl::InvalidArgumentError(
          "algorithm \"consensus_control\": target and relative_target both say how close workers "
          "shall be: leave one of them out");
    }
    const int64_t from = config.from_step(), until = config.until_step();
    const int64_t measured = config.has_target() ? 0 : kPlainMixings;
    if (until > 0 && until <= from + measured) {
      return absl::InvalidArgumentError(absl::StrCat(
          "algorithm \"consensus_control\": until_step is ", until, "; it must be greater than ",
          from + measured, measured > 0 ? ", because relative_target is measured first" : ""));
    }
    return std::make_unique<ConsensusControl>(config);
  }

  explicit ConsensusControl(const ConsensusControlConfig& config)
      : relative_(!config.has_target()),
        target_(config.has_target()            ? config.target()
                : config.has_relative_target() ? config.relative_target()
                                               : kDefaultShare),
        max_rounds_(config.max_rounds()),
        from_step_(config.from_step()),
        until_step_(config.until_step()) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.exchange.at_least = true;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    if (max_rounds_ > 1) facts.needs_same_layout = "it measures the consensus distance";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::CreateShared(worker, x.type));
    x_ = x;
    ASSIGN_OR_RETURN(sum_,
                     worker.comm->Allocate(std::min(kSampled, x.count) + 1, DType::kF64, x.place));
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    BeginAnew();
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    UpdateArgs update = UpdateOf(info, b);
    if (info.mixes) update.copy_to = mixer_->outgoing(b);
    RETURN_IF_ERROR(worker().optimizer->Update(update));
    return info.mixes ? mixer_->Begin(round_, b, {update.copy_to}) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) return absl::OkStatus();
    const int at_once = worker().mixing.rounds;
    for (int rounds = at_once;; rounds += at_once) {
      for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(mixer_->Mix(b, x(b)));
      round_ += at_once;
      if (rounds + at_once > max_rounds_) return absl::OkStatus();
      ASSIGN_OR_RETURN(const bool close, AreClose(info));
      if (close) return absl::OkStatus();
      for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(mixer_->Begin(round_, b, {x(b)}));
    }
  }

  absl::Status OnNewParameters() override {
    mixer_->Forget();
    return absl::OkStatus();
  }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    BeginAnew();
    return mixer_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(visitor->Visit("round", AsBuffer(absl::MakeSpan(&round_, 1))));
    RETURN_IF_ERROR(visitor->Visit("plain_mixings", AsBuffer(absl::MakeSpan(&plain_mixings_, 1))));
    RETURN_IF_ERROR(
        visitor->Visit("plain_distance", AsBuffer(absl::MakeSpan(&plain_distance_, 1))));
    return mixer_->VisitState(visitor, "mixer");
  }

 private:
  // Somebody who returns knows nothing of what was before.
  void BeginAnew() {
    round_ = plain_mixings_ = 0;
    plain_distance_ = 0;
  }

  // Returns whether one more mixing in this step is not needed.
  absl::StatusOr<bool> AreClose(const StepInfo& info) {
    const bool controlled =
        info.step >= from_step_ && (until_step_ == 0 || info.step < until_step_);
    if (!controlled || (relative_ && info.lr == 0)) return true;
    const bool plain = relative_ && plain_mixings_ < kPlainMixings;
    if (plain && plain_mixings_++ < kPlainMixings / 2) return true;  // The distance still grows.
    ASSIGN_OR_RETURN(const double distance, Distance());
    if (plain) {
      plain_distance_ += distance / info.lr / (kPlainMixings / 2);
      return true;
    }
    return distance <= target_ * (relative_ ? plain_distance_ * info.lr : 1);
  }

  // Returns Xi, which is equal on all workers.
  absl::StatusOr<double> Distance() {
    const int64_t count = sum_.count - 1;
    const Buffer sample = sum_.Slice(0, count), squares = sum_.Slice(count, 1);
    Random random(StreamKey(worker().seed, Purpose::kCompression, 0, round_));
    for (int64_t at = 0; at < count; at += kInARow) {
      const int64_t length = std::min(kInARow, count - at);
      const int64_t places = (x_.count - length) / kTensorPadding + 1;
      const int64_t from = count == x_.count ? at : random.Below(places) * kTensorPadding;
      ops::Convert(x_.Slice(from, length), sample.Slice(at, length));
    }
    const bool numbers = sum_.place != Place::kVirtual;
    own_squares_ = ops::Dot(sample, sample);
    if (numbers) ops::Copy(AsBuffer(absl::MakeSpan(&own_squares_, 1)), squares);
    if (members_.size() > 1) {
      ExchangeOptions options;
      options.deadline = worker().mixing.deadline;
      ASSIGN_OR_RETURN(auto work, worker().comm->AllReduceSum(
                                      members_, {/*stream=*/2, round_, 0, 0}, sum_, options));
      RETURN_IF_ERROR(work->Wait());
    }
    if (!numbers) return 0;
    RETURN_IF_ERROR(all_squares_.Take(squares));
    ASSIGN_OR_RETURN(const double all_squares, all_squares_.Read());
    const double n = static_cast<double>(members_.size());
    const double variance = all_squares / n - ops::Dot(sample, sample) / (n * n);
    return std::sqrt(std::max(0.0, variance) * static_cast<double>(x_.count) /
                     static_cast<double>(count));
  }

  const bool relative_;  // whether target_ is a share
  const double target_;
  const int max_rounds_;
  const int64_t from_step_, until_step_;

  std::unique_ptr<Mixer> mixer_;
  Buffer x_;
  std::vector<int> members_;
  Buffer sum_;  // the sample, and behind it the sum of its squares
  double own_squares_ = 0;
  DeferredNumber all_squares_;

  int64_t round_ = 0;          // the topology's next one
  int64_t plain_mixings_ = 0;  // that relative_target has seen
  double plain_distance_ = 0;  // mean of Xi / lr in the second half of them
};

STARLING_REGISTER_PLUGIN(
    Algorithm, ConsensusControl, ConsensusControlConfig,
    PluginFacts{"consensus_control",
                "repeats gossip rounds within a step until the consensus distance is small",
                "Kong et al., ICML 2021",
                {}});

}  // namespace
}  // namespace starling
