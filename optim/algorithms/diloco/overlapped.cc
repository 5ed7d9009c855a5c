// The algorithm "overlapped_diloco": DiLoCo whose exchanges overlap the whole next interval, and
// which keeps the local steps of that interval.
//
//   every step:     x_i <- x_i - lr d_i(x_i)
//   when it mixes:  a   <- the outer step on the mean D of the previous mixing (outer_step.h)
//                   D_i <- c (s_i - x_i)             s_i: where this worker's interval has begun
//                   x_i, s_i <- a - k D_i            and the exchange of D_i begins
//
// So a worker uses the share k of its own D_i until the mean replaces it. With `delay` that happens
// before the next mixing: x_i <- a + x_i - s_i, and s_i <- a. README.md explains the rules for c
// and k.
//
// With tokens the mean is weighted, and the number of workers is the total weight over the largest,
// in the last mean. If workers idle in some steps, each token still counts alike, and the mean is
// scaled up to the largest number of steps.
//
// The anchor takes its step as soon as an exchange is waited for, which changes no later result. So
// the state is a, b, s_i and the error feedback, and never holds an exchange in flight.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/diloco/fragments.h"
#include "optim/algorithms/diloco/outer_step.h"
#include "optim/algorithms/diloco/overlapped.pb.h"
#include "optim/algorithms/diloco/screening.h"
#include "optim/exact_average.h"
#include "optim/overlap_control.h"

namespace starling {
namespace {

using built_in::OverlappedDilocoConfig;

class OverlappedDiloco final : public AlgorithmBase, public OverlapControl, private CatchUp {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const OverlappedDilocoConfig& config,
                                                           const Context&) {
    return std::make_unique<OverlappedDiloco>(config);
  }

  explicit OverlappedDiloco(const OverlappedDilocoConfig& config)
      : config_(config), outer_(config) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepEnd, Moment::kStepEnd, config_.has_delay() ? 0 : 1};
    facts.steps_in_flight = config_.delay();
    facts.needs_topology = false;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.own_pace = !config_.has_delay();
    facts.state_is_shared = true;
    facts.takes_shards = true;
    facts.takes_tokens = true;
    facts.takes_norms = config_.has_reject_above();
    if (facts.takes_norms) facts.needs_same_layout = "reject_above exchanges norms";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    if (config_.delay() >= worker.mixing.every_steps) {
      return absl::InvalidArgumentError(absl::StrCat(
          "delay is ", config_.delay(), ", but mixing.every_steps is ", worker.mixing.every_steps,
          "; delay must be less, or absent to overlap the whole interval"));
    }
    RETURN_IF_ERROR(outer_.Start(x, worker.mixing));
    ASSIGN_OR_RETURN(start_, MakeArena(x.count, x.type, outer_.place()));
    RETURN_IF_ERROR(outer_.Move(x, start_.buffer()));
    pieces_ = {*worker.layout, {}};
    int64_t scratch = x.count;
    if (worker.mixing.compressor != nullptr) {  // Only messages stay in flight.
      const int64_t most = std::max(kSmallestPiece, x.count / 16);
      scratch = CutBucketsIntoPieces(most, /*whole_tensors=*/true, &pieces_);
    }
    ASSIGN_OR_RETURN(scratch_, MakeArena(scratch, x.type, outer_.place()));
    Worker by_piece = worker;
    by_piece.layout = &pieces_.layout;
    if (outer_.is_apart()) by_piece.place = Place::kHost;
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(by_piece, x.type));
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    x_ = x;
    is_in_flight_ = false;
    effective_workers_ = 0;
    last_mixing_step_ = -1;
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    return worker().optimizer->Update(UpdateOf(info, b));
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) {
      const bool is_due = config_.has_delay() && info.step == last_mixing_step_ + config_.delay();
      return applies_mean_.value_or(is_due) && last_mixing_step_ >= 0 ? ApplyMean()
                                                                      : absl::OkStatus();
    }
    RETURN_IF_ERROR(Quiesce());
    const Factors factors = FactorsFor(info.step - last_mixing_step_);
    last_mixing_step_ = info.step;
    for (int piece = 0; piece < piece_count(); ++piece) {
      ASSIGN_OR_RETURN(const Buffer progress, SubtractXFromStart(piece));
      ops::Scale(factors.progress_scale, progress);
    }
    if (info.tokens || config_.has_reject_above()) RETURN_IF_ERROR(BeginWeighing(info));
    for (int piece = 0; piece < piece_count(); ++piece) {
      const Buffer start = Part(start_.buffer(), piece);
      const Buffer d = Scratch(piece);
      ops::Copy(start, d);
      ops::WeightedSum({{1, outer_.anchor(range(piece))}, {-factors.own_share, d}}, start);
      RETURN_IF_ERROR(outer_.Move(start, Part(x_, piece)));
      RETURN_IF_ERROR(average_->Begin(info.round, piece, d));
    }
    is_in_flight_ = true;
    return absl::OkStatus();
  }

  absl::Status Quiesce() override {
    if (!is_in_flight_) return absl::OkStatus();
    is_in_flight_ = false;
    if (screen_) RETURN_IF_ERROR(EndWeighing().status());
    bool has_weight = false;
    for (int piece = 0; piece < piece_count(); ++piece) {
      RETURN_IF_ERROR(average_->End(piece));
      has_weight = average_->counted_any(piece);
      if (has_weight) TakeOuterStep(piece);
    }
    if (!has_weight) return absl::OkStatus();
    ReportSharesOfTokens();
    return worker().on_outer_step ? worker().on_outer_step() : absl::OkStatus();
  }

  // The mean of s_i - x_i is still the workers' mean progress.
  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    average_->SetMembers(membership);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(VisitShared(visitor));
    RETURN_IF_ERROR(visitor->Visit("interval_start", start_.buffer()));
    return average_->VisitState(visitor);
  }

  void SetInnerIsSgd(bool is_sgd) override { inner_is_sgd_ = is_sgd; }
  void SetNextStep(bool applies_mean, int64_t trained_steps) override {
    applies_mean_ = applies_mean;
    trained_steps_ = trained_steps;
  }

  CatchUp* catch_up() override { return this; }

  absl::Status VisitShared(StateVisitor* visitor) override {
    RETURN_IF_ERROR(outer_.VisitState(visitor));
    return VisitCounters(visitor);
  }

  absl::Status ShowOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/false, visitor);
  }
  absl::Status RepeatOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/true, visitor);
  }

  absl::Status SetOut() override {
    ops::Copy(outer_.anchor({0, x_.count}), start_.buffer());
    return outer_.Move(start_.buffer(), x_);
  }

 private:
  static constexpr int64_t kSmallestPiece = 1 << 18;  // elements; each piece is a message
  static constexpr double kOneWorker = 1 << 10;       // in effective_workers_

  int piece_count() const { return static_cast<int>(pieces_.layout.buckets.size()); }
  const Range& range(int piece) const { return pieces_.layout.buckets[piece]; }
  Buffer Part(Buffer vector, int piece) const {
    return vector.Slice(range(piece).offset, range(piece).count);
  }

  // Holds a piece of D_i, and later of the mean. With a compressor all pieces share it.
  Buffer Scratch(int piece) const {
    if (worker().mixing.compressor == nullptr) return Part(scratch_.buffer(), piece);
    return scratch_.buffer().Slice(0, range(piece).count);
  }

  // The factors c and k.
  struct Factors {
    double progress_scale;
    double own_share;
  };

  Factors FactorsFor(int64_t steps) const {
    const auto interval = static_cast<double>(std::max<int64_t>(steps, 1));
    auto workers = static_cast<double>(members_.size());
    if (effective_workers_ > 0) {
      workers = std::min(workers, static_cast<double>(effective_workers_) / kOneWorker);
    }
    const double exponent = std::min(inner_is_sgd_ ? 0.25 : 0.5, 1 / interval);
    const double scale =
        config_.has_progress_scale() ? config_.progress_scale() : std::pow(workers, exponent);
    if (config_.has_own_share()) return {scale, config_.own_share()};
    double share = std::clamp(3 / interval, 0.5, 1.0);
    if (inner_is_sgd_) share = std::min(share, 0.75 / scale);
    return {scale, std::max(share, 1 / workers)};  // The mean holds at least that much.
  }

  // Replaces a piece of s_i by s_i - x_i, and returns it.
  absl::StatusOr<Buffer> SubtractXFromStart(int piece) {
    const Buffer start = Part(start_.buffer(), piece);
    Buffer x = Part(x_, piece);
    if (outer_.is_apart()) {
      RETURN_IF_ERROR(outer_.Move(x, Scratch(piece)));
      x = Scratch(piece);
    }
    ops::WeightedSum({{1, start}, {-1, x}}, start);
    return start;
  }

  absl::Status ApplyMean() {
    RETURN_IF_ERROR(Quiesce());
    for (int piece = 0; piece < piece_count(); ++piece) {
      const Buffer anchor = outer_.anchor(range(piece));
      ASSIGN_OR_RETURN(const Buffer start, SubtractXFromStart(piece));
      ops::WeightedSum({{1, anchor}, {-1, start}}, start);
      RETURN_IF_ERROR(outer_.Move(start, Part(x_, piece)));
      ops::Copy(anchor, start);
    }
    return absl::OkStatus();
  }

  // Expects D_i in start_. The norm is added up by tensor, so that no bit depends on buckets.
  absl::StatusOr<Contribution> OwnContribution(const StepInfo& info) const {
    double tokens = info.tokens.value_or(0);
    double squares = 0;
    for (const TensorInfo& tensor : pieces_.layout.tensors) {
      const Buffer d = start_.buffer().Slice(tensor.offset, tensor.count);
      squares += ops::Dot(d, d);
    }
    if (worker().sum_over_shards) {
      RETURN_IF_ERROR(worker().sum_over_shards(&squares, info.tokens ? &tokens : nullptr));
    }
    Contribution own;
    own.anchor = worker().is_live ? outer_.Checksum(info.round) : 0;
    own.steps = static_cast<double>(trained_steps_);
    if (trained_steps_ > 0) {
      own.tokens = tokens / own.steps;
      own.norm = std::sqrt(squares);
    }
    return own;
  }

  // Gathered messages are weighted by their receivers, so no worker has to wait for the weights.
  absl::Status BeginWeighing(const StepInfo& info) {
    ASSIGN_OR_RETURN(const Contribution own, OwnContribution(info));
    RETURN_IF_ERROR(screen_.emplace().Begin(worker(), members_, /*stream=*/2, info.round, own));
    const Compressor* const compressor = worker().mixing.compressor;
    bool is_rejected = !std::isfinite(own.norm);
    if (compressor == nullptr || compressor->summable() || config_.has_reject_above()) {
      ASSIGN_OR_RETURN(is_rejected, EndWeighing());
    } else {
      const bool sends = !is_rejected && trained_steps_ > 0;
      average_->SetWeights(std::vector<double>(worker().count, sends ? 1 : 0));
    }
    return is_rejected ? DiscardLocalState() : absl::OkStatus();
  }

  // Returns whether this worker is rejected.
  absl::StatusOr<bool> EndWeighing() {
    ASSIGN_OR_RETURN(const Screened screened, screen_->End(worker(), {config_.reject_above()}));
    screen_.reset();
    average_->SetWeights(screened.weights);
    steps_by_rank_ = screened.steps;
    double weights = 0;
    double tokens = 0;
    double most_tokens = 0;
    double most_steps = 0;
    for (const int rank : members_) {
      const double weight = screened.weights[rank];
      if (weight == 0) continue;
      weights += weight;
      tokens += weight * screened.steps[rank];
      most_tokens = std::max(most_tokens, weight * screened.steps[rank]);
      most_steps = std::max(most_steps, screened.steps[rank]);
    }
    if (tokens > 0) {
      idle_factor_ = most_steps * weights / tokens;
      effective_workers_ = std::llround(kOneWorker * tokens / most_tokens);
    }
    return screened.is_rejected;
  }

  // What has spoiled D_i has spoiled the inner optimizer and the error feedback as well.
  absl::Status DiscardLocalState() {
    ops::Zero(start_.buffer());
    average_->ForgetErrors();
    if (worker().outcome != nullptr) ++worker().outcome->rejections;
    return worker().optimizer->Start(*worker().layout, x_.type, x_.place);
  }

  // The average has reported the weights of one step of each worker.
  void ReportSharesOfTokens() const {
    if (worker().outcome == nullptr || idle_factor_ == 1) return;
    std::vector<double>& shares = worker().outcome->shares;
    for (const int rank : members_) shares[rank] *= steps_by_rank_[rank];
    const double total = std::accumulate(shares.begin(), shares.end(), 0.0);
    for (double& share : shares) share /= total;
  }

  void TakeOuterStep(int piece) { outer_.Take(range(piece), Scratch(piece), idle_factor_); }

  absl::Status VisitCounters(StateVisitor* visitor) {
    RETURN_IF_ERROR(
        visitor->Visit("last_mixing_step", AsBuffer(absl::MakeSpan(&last_mixing_step_, 1))));
    return visitor->Visit("effective_workers", AsBuffer(absl::MakeSpan(&effective_workers_, 1)));
  }

  absl::Status VisitOuterStep(bool repeats, StateVisitor* visitor) {
    RETURN_IF_ERROR(VisitCounters(visitor));
    RETURN_IF_ERROR(visitor->Visit("idle_factor", AsBuffer(absl::MakeSpan(&idle_factor_, 1))));
    for (int piece = 0; piece < piece_count(); ++piece) {
      RETURN_IF_ERROR(average_->VisitMean(piece, Scratch(piece), repeats, visitor));
      if (repeats) TakeOuterStep(piece);
    }
    return absl::OkStatus();
  }

  const OverlappedDilocoConfig config_;
  OuterStep outer_;
  Fragments pieces_;  // Only its layout is used, whose buckets are the pieces.
  Buffer x_;
  Arena start_;  // s_i, and D_i for a moment in each mixing
  Arena scratch_;
  std::unique_ptr<ExactAverage> average_;
  std::vector<int> members_;
  bool inner_is_sgd_ = false;
  std::optional<bool> applies_mean_;
  int64_t trained_steps_ = 1;
  int64_t last_mixing_step_ = -1;
  int64_t effective_workers_ = 0;  // in fixed point; 0 without a weighted mean so far

  // These belong to the latest exchange.
  bool is_in_flight_ = false;
  std::optional<PendingScreen> screen_;
  std::vector<double> steps_by_rank_;
  double idle_factor_ = 1;  // the largest number of trained steps over their weighted mean
};

STARLING_REGISTER_PLUGIN(
    Algorithm, OverlappedDiloco, OverlappedDilocoConfig,
    Yielding({"overlapped_diloco",
              "DiLoCo that overlaps each exchange with the next interval, and keeps its steps"}));

}  // namespace
}  // namespace starling
