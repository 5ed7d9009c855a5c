// The algorithm "overlapped_diloco": DiLoCo whose exchanges overlap the local steps that follow,
// and which keeps those steps.
//
//   every step:     x_i <- x_i - f lr d_i(x_i)
//   when it mixes:  a   <- the outer step on the mean D of the previous mixing (outer_step.h)
//                   D_i <- c (s_i - x_i)             s_i: where this worker's interval has begun
//                   x_i, s_i <- a - k D_i            and the exchange of D_i begins
//
// So a worker uses the share k of its own D_i until the mean replaces it. With `delay` that happens
// before the next mixing: x_i <- a + x_i - s_i, and s_i <- a. With `fragments` each fragment does
// all this by itself, in its turn (optim/timetable.h). overlapped_factors.h has c, k and f.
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
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "glog/logging.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/diloco/fragment_tokens.h"
#include "optim/algorithms/diloco/growth_watch.h"
#include "optim/algorithms/diloco/outer_vectors.h"
#include "optim/algorithms/diloco/overlapped.pb.h"
#include "optim/algorithms/diloco/overlapped_factors.h"
#include "optim/algorithms/diloco/row_weights.h"
#include "optim/algorithms/diloco/screening.h"
#include "optim/algorithms/diloco/spike_watch.h"
#include "optim/algorithms/diloco/stability_watch.h"
#include "optim/algorithms/diloco/streamed_pieces.h"
#include "optim/exact_average.h"
#include "optim/row_squares.h"
#include "optim/stream_control.h"

namespace starling {
namespace {

using built_in::OverlappedDilocoConfig;

class OverlappedDiloco final : public AlgorithmBase, public StreamControl, private CatchUp {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const OverlappedDilocoConfig& config,
                                                           const Context&) {
    if (config.spike_factor() > 0 && config.spike_factor() < 2) {
      return absl::InvalidArgumentError(absl::StrCat("spike_factor is ", config.spike_factor(),
                                                     "; it must be at least 2, or 0 for no limit"));
    }
    return std::make_unique<OverlappedDiloco>(config);
  }

  explicit OverlappedDiloco(const OverlappedDilocoConfig& config)
      : config_(config), vectors_(config), spikes_(config.spike_factor()) {
    timetable_.fragments = std::max(config.fragments(), 1);
    timetable_.delay = config.delay();
  }

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepEnd, Moment::kStepEnd, config_.has_delay() ? 0 : 1};
    facts.steps_in_flight = config_.delay();
    facts.needs_topology = false;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.own_pace = !(config_.has_delay() || streams() || config_.scale_inner_lr());
    facts.state_is_shared = true;
    facts.takes_shards = true;
    facts.takes_tokens = true;
    facts.stretches_messages_of_sgd = config_.scale_inner_lr();
    facts.takes_norms = config_.has_reject_above();
    if (facts.takes_norms) facts.needs_same_layout = "reject_above exchanges norms";
    if (streams() || config_.row_weights()) {
      facts.needs_same_layout = "fragments and row_weights look at all layers of a worker";
    }
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    RETURN_IF_ERROR(CheckDelay(worker.mixing.every_steps));
    timetable_.interval = worker.mixing.every_steps;
    pieces_ = StreamedPieces(worker, static_cast<int>(timetable_.fragments));
    RETURN_IF_ERROR(vectors_.Start(worker, &pieces_, x, stored_types_));
    Worker by_piece = worker;
    by_piece.layout = &pieces_.layout();
    if (vectors_.outer_step().is_apart()) by_piece.place = Place::kHost;
    const Compressor* const compressor = worker.mixing.compressor;
    if (compressor != nullptr && compressor->residual() != Compressor::Residual::kLasting) {
      by_piece.mixing.encodes_on_device = false;  // The host encodes as fast as it could copy.
    }
    by_piece.is_live |= sends_from_host_;  // It then makes no room for messages yet.
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(by_piece, x.type));
    may_move_state_ = sends_from_host_ && average_->KeepMessagesOnHost();
    RETURN_IF_ERROR(vectors_.UseAverage(average_.get()));
    if (config_.row_weights()) row_weights_.emplace(&pieces_.layout(), LeastRowWeight());
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    x_ = x;
    g_ = g;
    tokens_ = FragmentTokens(timetable_.fragments);
    unapplied_ = streams() ? Turn() : Turn{0, 1};
    is_in_flight_ = false;
    effective_workers_ = 0;
    last_mixing_step_ = -1;
    RETURN_IF_ERROR(AlgorithmBase::Start(worker, x, g));
    StartScales();
    return absl::OkStatus();
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    UpdateArgs update = UpdateOf(info, b);
    update.lr *= scales_.lr;
    update.decay_scale = decay_scale_;
    return worker().optimizer->Update(update);
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    const Turn turn = streams() ? timetable_.TurnIn(info.step) : Turn{0, info.mixes ? 1 : 0};
    if (turn.empty()) {
      const bool is_due = config_.has_delay() && info.step == last_mixing_step_ + config_.delay();
      if (!applies_mean_.value_or(is_due) || last_mixing_step_ < 0) return absl::OkStatus();
    }
    RETURN_IF_ERROR(ApplyMeansBeside(turn));
    if (streams()) unapplied_ = turn;
    return turn.empty() ? absl::OkStatus() : Send(info, turn);
  }

  absl::Status Quiesce() override { return EndExchange(/*applies=*/false); }

  // The mean of s_i - x_i is still the workers' mean progress.
  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    average_->SetMembers(membership);
    screened_.reports.clear();  // A joiner lacks them.
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(VisitShared(visitor));
    RETURN_IF_ERROR(visitor->Visit("interval_start", vectors_.start()));
    if (streams()) RETURN_IF_ERROR(tokens_.VisitState(visitor));
    if (screens_spikes()) RETURN_IF_ERROR(spikes_.VisitState(visitor));
    if (watches_stability()) RETURN_IF_ERROR(stability_.VisitState(visitor));
    if (weights_rows()) RETURN_IF_ERROR(row_weights_->VisitState(visitor));
    return average_->VisitState(visitor);
  }

  void SetInnerIsSgd(bool is_sgd) override {
    inner_is_sgd_ = is_sgd;
    spikes_.SetInnerIsSgd(is_sgd);
  }
  void SetNextStep(bool applies_mean, int64_t trained_steps) override {
    applies_mean_ = applies_mean;
    trained_steps_ = trained_steps;
  }

  void SetStoredTypes(std::vector<DType> types) override { stored_types_ = std::move(types); }
  void SetMostlyEmbeddings() override { has_mostly_embeddings_ = true; }
  void SetWeightsAreEdited() override { weights_are_edited_ = true; }
  bool may_scale_progress() const override {
    return !config_.scale_inner_lr() && !config_.has_progress_scale();
  }

  Timetable timetable() const override { return timetable_; }
  void SetTimetable(int64_t interval, int64_t delay) override {
    timetable_.interval = interval;
    timetable_.delay = delay;
  }

  Range RangeOfStep(int64_t step) const override {
    return pieces_.Hull({unapplied_, timetable_.TurnIn(step)});
  }

  double lr_scale() const override { return scales_.lr; }
  void SetLrScale(double scale) override { scales_.lr = scale; }
  double decay_scale() const override { return decay_scale_; }
  void SetDecayScale(double scale) override { decay_scale_ = scale; }

  Range RowsToMeasure(int64_t step) const override {
    if (!MeasuresRowsIn(step)) return {};
    return pieces_.Hull({streams() ? timetable_.TurnIn(step) : Turn{0, 1}});
  }
  void SetRowSquares(std::vector<float> squares) override {
    await_squares_ = [given = std::move(squares)]() mutable { return std::move(given); };
  }
  void SetPendingRowSquares(const AwaitSquares& await) override { await_squares_ = await; }

  void SetSendsFromHost() override { sends_from_host_ = true; }
  absl::Status MoveState(Place place) override {
    if (may_move_state_) return vectors_.MoveTo(place);
    return absl::FailedPreconditionError("the outer state of this method cannot move");
  }
  Place state_place() const override { return vectors_.place(); }

  void SetReport(const TimingReport& report) override { report_ = report; }
  std::map<int, TimingReport> reports() const override { return earlier_reports_; }

  NormGrade GradeDistance(double distance, double norm_of_anchor) const override {
    return spikes_.GradeProgress(distance, norm_of_anchor);
  }

  std::string TakeWarning() override { return std::exchange(warning_, ""); }

  CatchUp* catch_up() override { return this; }

  absl::Status VisitShared(StateVisitor* visitor) override {
    RETURN_IF_ERROR(vectors_.VisitShared(visitor));
    return VisitCounters(visitor);
  }

  absl::Status ShowOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/false, visitor);
  }
  absl::Status RepeatOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/true, visitor);
  }

  absl::Status SetOut() override { return vectors_.ResetToAnchor(); }

 private:
  static constexpr double kOneWorker = 1 << 10;  // in effective_workers_

  // Second moments change little in fewer steps than these, so sending them would waste bytes.
  static constexpr int64_t kStepsPerRowSquares = 8;

  // The factors that outlast the turn which has set them.
  struct Scales {
    double lr = 1;
    double momentum = 0;
  };

  bool streams() const { return timetable_.fragments > 1; }

  // A joiner needs these counters also after a turn without an outer step.
  bool shows_every_turn() const { return streams() || config_.scale_inner_lr(); }

  bool weights_rows() const { return row_weights_ && !inner_is_sgd_; }

  // A weight holds for the next interval, in which a worker may meet a row of an embedding that
  // only others have had so far.
  float LeastRowWeight() const { return has_mostly_embeddings_ ? 1 : 0; }

  // Under client sampling or forged messages, the norms would not be those of the mean.
  bool has_true_norms() const { return worker().conditions == nullptr; }
  bool screens_spikes() const { return config_.spike_factor() > 0 && has_true_norms(); }
  bool watches_stability() const {
    return config_.scale_inner_lr() && inner_is_sgd_ && has_true_norms();
  }

  absl::Status CheckDelay(int64_t interval) const {
    if (config_.delay() < interval || (streams() && config_.delay() == interval)) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        absl::StrCat("delay is ", config_.delay(), ", but mixing.every_steps is ", interval,
                     streams() ? "; delay must not be more"
                               : "; delay must be less, or absent to overlap the whole interval"));
  }

  OverlapSetting SettingFor(int64_t interval) const {
    Timetable timetable = timetable_;
    timetable.interval = interval;
    OverlapSetting setting;
    setting.workers = static_cast<double>(members_.size());
    if (effective_workers_ > 0) {
      setting.workers =
          std::min(setting.workers, static_cast<double>(effective_workers_) / kOneWorker);
    }
    setting.interval = static_cast<double>(interval);
    setting.steps_in_flight = static_cast<double>(timetable.steps_in_flight());
    setting.inner_is_sgd = inner_is_sgd_;
    setting.weights_are_edited = weights_are_edited_;
    setting.has_16_bit_weights = vectors_.rounds_any();
    setting.has_mostly_embeddings = has_mostly_embeddings_;
    const Compressor* const compressor = worker().mixing.compressor;
    setting.has_stretched_messages = compressor != nullptr && compressor->stretches();
    setting.has_unbiased_messages =
        compressor != nullptr && compressor->residual() == Compressor::Residual::kNone;
    setting.rate_halvings = rate_halvings_;
    return setting;
  }

  // It must follow SetMomentum.
  void SetInnerFactors(const OverlapSetting& setting, double lr_scale) {
    const InnerFactors factors = InnerFactorsFor(config_, setting, lr_scale, scales_.momentum);
    scales_.lr = factors.lr;
    decay_scale_ = factors.decay;
  }

  // Across sites, the number of members is not known yet. So the first steps count on two.
  void StartScales() {
    OverlapSetting setting = SettingFor(timetable_.interval);
    setting.workers = std::min(setting.workers, 2.0);
    const OverlapFactors factors = FactorsFor(config_, setting);
    scales_.momentum = factors.momentum;
    SetInnerFactors(setting, std::min(factors.lr_scale, 1.0));
  }

  // Steps without momentum leave b alone, so it must not outlast them.
  void ClearMomentumIfItEnds(double earlier_momentum) {
    if (earlier_momentum != 0 && scales_.momentum == 0) vectors_.ClearMomentum();
  }
  void SetMomentum(double momentum) {
    ClearMomentumIfItEnds(std::exchange(scales_.momentum, momentum));
  }

  absl::Status EndExchange(bool applies) {
    if (!is_in_flight_) return absl::OkStatus();
    is_in_flight_ = false;
    if (screen_) RETURN_IF_ERROR(EndWeighing().status());
    if (row_weights_) RETURN_IF_ERROR(row_weights_->End(screened_.weights, screened_.rejected));
    if (empty_sum_ != nullptr) RETURN_IF_ERROR(std::exchange(empty_sum_, nullptr)->Wait());
    has_weight_ = false;
    for (const int piece : pieces_.Of(unapplied_)) {
      RETURN_IF_ERROR(vectors_.ReceiveMean(piece, idle_factor_, scales_.momentum, applies));
      has_weight_ = average_->counted_any(piece);
    }
    if (has_weight_) ReportSharesOfTokens();
    const bool is_shown = worker().on_outer_step && (has_weight_ || shows_every_turn());
    return is_shown ? worker().on_outer_step() : absl::OkStatus();
  }

  // The fragments of `turn` get their mean when they begin their next interval.
  absl::Status ApplyMeansBeside(const Turn& turn) {
    const bool are_apart = turn.end <= unapplied_.first || unapplied_.end <= turn.first;
    if (is_in_flight_ && are_apart && vectors_.applies_in_one_sweep()) {
      return EndExchange(/*applies=*/true);
    }
    RETURN_IF_ERROR(Quiesce());
    for (int64_t fragment = unapplied_.first; fragment < unapplied_.end; ++fragment) {
      if (!turn.Contains(fragment)) RETURN_IF_ERROR(vectors_.ApplyMean({fragment, fragment + 1}));
    }
    return absl::OkStatus();
  }

  absl::Status Send(const StepInfo& info, const Turn& turn) {
    const int64_t interval =
        streams() ? timetable_.interval : std::max<int64_t>(info.step - last_mixing_step_, 1);
    const int64_t round = streams() ? info.step : info.round;
    if (watches_stability() && turn.first == 0) {
      RETURN_IF_ERROR(LowerRateIfUnstable(info, interval));
    }
    const OverlapSetting setting = SettingFor(interval);
    const OverlapFactors factors = FactorsFor(config_, setting);
    const bool weighs = info.tokens || config_.has_reject_above() || screens_spikes() || report_ ||
                        watches_stability();
    const bool agrees_on_momentum = weighs && config_.scale_inner_lr();
    if (!agrees_on_momentum) SetMomentum(factors.momentum);
    SetInnerFactors(setting, factors.lr_scale);
    average_->SetMemory(std::pow(worker().mixing.memory, factors.memory_exponent));
    last_mixing_step_ = info.step;
    earlier_reports_ = std::exchange(screened_.reports, {});

    const bool may_undo =
        config_.scale_inner_lr() && factors.momentum != 0 && average_->has_residual();
    OuterVectors::Progress progress{factors.progress_scale};
    if (weighs || growth_.is_sampling()) progress.dots = OuterVectors::Dots::kNorm;
    if (may_undo) progress.dots = OuterVectors::Dots::kWithMomentum;
    OuterVectors::Restart restart{round, factors.own_share};
    // A mean often lies halfway between two 16-bit values, where the least residual moves a weight.
    restart.forgets_errors = info.lr == 0 && vectors_.rounds_any();
    if (weights_rows()) restart.row_weights = &*row_weights_;
    TokenCount trained;
    if (weighs) {
      trained = tokens_.Take(turn, {info.tokens.value_or(0), static_cast<double>(trained_steps_)});
      SetOwnWeight(trained.steps > 0);
    }

    // One sweep is enough unless the host needs the dots for the message. A rejection discards its
    // results.
    const bool is_one_sweep = average_->encodes_ahead() && !may_undo && !config_.has_reject_above();
    ASSIGN_OR_RETURN(const ProgressDots dots,
                     is_one_sweep ? vectors_.TakeProgressAndRestart(turn, progress, restart)
                                  : vectors_.TakeProgress(turn, progress));
    WatchGrowth(turn, interval, dots.dd);
    if (may_undo) {
      ASSIGN_OR_RETURN(const bool undoes_momentum, UndoesMomentum(dots));
      restart.forgets_errors |= undoes_momentum;
    }
    // A worker with SGD takes part only where the others may have another optimizer.
    const bool sends_rows = ExchangesRowsIn(info.step) && (weights_rows() || info.tokens);
    std::optional<std::vector<float>> row_squares;
    if (MeasuresRowsIn(info.step)) {
      ASSIGN_OR_RETURN(row_squares, TakeRowSquares(turn));
    }
    Contribution own;
    bool is_rejected = false;
    if (weighs) {
      ASSIGN_OR_RETURN(own, OwnContribution(info, turn, trained, dots.dd));
      if (agrees_on_momentum) own.momentum = factors.momentum;
      if (screens_spikes()) RETURN_IF_ERROR(GradeNorms(info, turn, row_squares, &own));
      if (watches_stability()) stability_.AddOwn(own.norm, info.lr * own.steps * ShareOf(turn));
      ASSIGN_OR_RETURN(is_rejected, BeginWeighing(round, own));
      if (is_rejected) RETURN_IF_ERROR(Reject(turn, own, is_one_sweep));
    }
    if (sends_rows) {
      if (!row_squares) row_squares.emplace();
      RETURN_IF_ERROR(
          row_weights_->Begin(worker(), members_, round, pieces_.Of(turn), *row_squares));
    }
    if (!is_one_sweep) RETURN_IF_ERROR(vectors_.RestartInterval(turn, restart));
    if (average_->encodes_ahead()) RETURN_IF_ERROR(vectors_.SendMessages(round, turn));
    is_in_flight_ = true;
    // All shards of a site commit together, also one that has nothing in this turn.
    if (pieces_.Of(turn).empty() && !screen_ && worker().is_live && members_.size() > 1) {
      ASSIGN_OR_RETURN(empty_sum_, worker().comm->AllReduceSum(members_, {1, round}, {}, {}));
    }
    return screens_spikes() && !is_rejected ? AcceptOrDiscard(turn, own) : absl::OkStatus();
  }

  double ShareOf(const Turn& turn) const {
    return static_cast<double>(turn.end - turn.first) / static_cast<double>(timetable_.fragments);
  }

  // Replicas of a shard count only along with tokens, so it passes those as OwnContribution does.
  absl::StatusOr<double> NormOverShards(const StepInfo& info, double squares) {
    double tokens = 0;
    if (worker().sum_over_shards) {
      RETURN_IF_ERROR(worker().sum_over_shards(&squares, info.tokens ? &tokens : nullptr));
    }
    return std::sqrt(squares);
  }

  absl::StatusOr<double> NormOfWeights(const StepInfo& info) {
    const double of_shard = vectors_.NormOfAnchor();
    return NormOverShards(info, of_shard * of_shard);
  }

  absl::Status GradeNorms(const StepInfo& info, const Turn& turn,
                          const std::optional<std::vector<float>>& row_squares, Contribution* own) {
    const double to_whole_model = 1 / std::sqrt(ShareOf(turn));
    own->progress.norm = to_whole_model * own->norm;
    spikes_.ExpectStepLength(info.lr * own->steps);
    if (!spikes_.IsUsualProgress(own->progress.norm)) {
      ASSIGN_OR_RETURN(const double norm_of_anchor, NormOfWeights(info));
      own->progress.grade = spikes_.GradeProgress(own->progress.norm, norm_of_anchor);
    }
    if (!row_squares) return absl::OkStatus();
    double squares = 0;
    for (const float row : *row_squares) squares += std::isnan(row) ? 0 : row;
    ASSIGN_OR_RETURN(const double norm, NormOverShards(info, squares));
    own->gradients = {to_whole_model * norm, spikes_.GradeGradients(to_whole_model * norm)};
    return absl::OkStatus();
  }

  // Only a worker with unusual norms can be rejected, so only that one waits for the others'.
  absl::Status AcceptOrDiscard(const Turn& turn, const Contribution& own) {
    if (own.progress.grade != NormGrade::kUsual || own.gradients.grade != NormGrade::kUsual) {
      RETURN_IF_ERROR(Quiesce());
      if (screened_.is_rejected) return Reject(turn, own, /*has_restarted=*/true);
    }
    spikes_.Accept(own.progress, own.gradients, ShareOf(turn));
    return absl::OkStatus();
  }

  void WatchGrowth(const Turn& turn, int64_t interval, double squares) {
    if (worker().dry_run) return;
    if (growth_.is_sampling()) growth_.Add(squares);
    if (turn.end < timetable_.fragments) return;
    if (!growth_.EndInterval(interval, [this] { return vectors_.NormOfAnchor(); })) return;
    Warn(kGrowthWarning);
  }

  absl::Status LowerRateIfUnstable(const StepInfo& info, int64_t interval) {
    if (stability_.HasLongSteps(interval)) {
      ASSIGN_OR_RETURN(const double norm_of_weights, NormOfWeights(info));
      stability_.SetNormOfWeights(norm_of_weights);
    }
    const bool is_unstable = stability_.EndInterval(interval);
    if (!is_unstable || rate_halvings_ == kMostRateHalvings) return absl::OkStatus();
    ++rate_halvings_;
    if (!worker().dry_run) Warn(InstabilityWarning(info.step, rate_halvings_));
    return absl::OkStatus();
  }

  void Warn(std::string text) {
    warning_ = std::move(text);
    const bool has_loop = worker().outcome != nullptr;  // which takes the warning
    if (!has_loop && worker().id == members_[0]) LOG(WARNING) << warning_;
  }

  // Pipeline stages must treat a tensor that they share alike.
  bool SumsDotsOverStages() const {
    const bool is_stage = worker().layout->inputs > 0 || worker().layout->outputs > 0;
    return is_stage && worker().sum_over_shards;
  }

  absl::StatusOr<bool> UndoesMomentum(ProgressDots dots) {
    if (SumsDotsOverStages()) {
      for (double* const dot : {&dots.db, &dots.dd, &dots.bb}) {
        RETURN_IF_ERROR(worker().sum_over_shards(dot, nullptr));
      }
    }
    return dots.db < kLeastCosineWithMomentum * std::sqrt(dots.dd * dots.bb);
  }

  // Sites with scale_inner_lr may differ in where they keep the anchor.
  double ChecksumOfAnchor(int64_t round) const {
    const OuterStep& outer = vectors_.outer_step();
    return config_.scale_inner_lr() ? outer.PortableChecksum(round) : outer.Checksum(round);
  }

  absl::StatusOr<Contribution> OwnContribution(const StepInfo& info, const Turn& turn,
                                               TokenCount trained, double squares) {
    if (worker().sum_over_shards) {
      RETURN_IF_ERROR(worker().sum_over_shards(&squares, info.tokens ? &trained.tokens : nullptr));
    }
    Contribution own;
    own.anchor = worker().is_live && turn.first == 0 ? ChecksumOfAnchor(info.round) : 0;
    own.steps = trained.steps;
    own.report = report_.value_or(TimingReport());
    own.sends_all = screens_spikes() || report_;
    if (trained.steps > 0) {
      own.tokens = trained.tokens / own.steps;
      own.norm = std::sqrt(squares);
    }
    return own;
  }

  // Until the weights are known, all that matters is whether this worker sends.
  void SetOwnWeight(bool sends) {
    average_->SetWeights(std::vector<double>(worker().count, sends ? 1 : 0));
  }

  // Returns whether this worker is rejected. Gathered messages are weighted by their receivers, so
  // no worker has to wait for the weights.
  absl::StatusOr<bool> BeginWeighing(int64_t round, const Contribution& own) {
    RETURN_IF_ERROR(screen_.emplace().Begin(worker(), members_, /*stream=*/2, round, own));
    const Compressor* const compressor = worker().mixing.compressor;
    if (compressor == nullptr || compressor->summable() || config_.has_reject_above()) {
      return EndWeighing();
    }
    if (std::isfinite(own.norm) && std::isfinite(own.gradients.norm)) return false;
    SetOwnWeight(false);
    return true;
  }

  // Returns whether this worker is rejected.
  absl::StatusOr<bool> EndWeighing() {
    const Screening rules{config_.reject_above(), /*norm_penalty=*/0, config_.spike_factor()};
    ASSIGN_OR_RETURN(screened_, screen_->End(worker(), rules));
    screen_.reset();
    average_->SetWeights(screened_.weights);
    if (screened_.momentum >= 0) SetMomentum(screened_.momentum);
    if (watches_stability()) stability_.AddOthers(screened_.largest_other_norm);
    double weights = 0;
    double tokens = 0;
    double most_tokens = 0;
    double most_steps = 0;
    for (const int rank : members_) {
      const double weight = screened_.weights[rank];
      if (weight == 0) continue;
      weights += weight;
      tokens += weight * screened_.steps[rank];
      most_tokens = std::max(most_tokens, weight * screened_.steps[rank]);
      most_steps = std::max(most_steps, screened_.steps[rank]);
    }
    if (tokens > 0) {
      idle_factor_ = most_steps * weights / tokens;
      effective_workers_ = std::llround(kOneWorker * tokens / most_tokens);
    }
    return screened_.is_rejected;
  }

  // What has spoiled D_i has spoiled the other fragments, the inner optimizer and the error
  // feedback as well.
  absl::Status Reject(const Turn& turn, const Contribution& own, bool has_restarted) {
    spikes_.Reject(own.progress, own.gradients);
    if (own.progress.grade != NormGrade::kUsual) stability_.NoteRejection();
    if (streams() || has_restarted) RETURN_IF_ERROR(SetOut());
    if (!has_restarted) vectors_.DiscardProgress(turn);
    average_->ForgetErrors();
    if (worker().outcome != nullptr) ++worker().outcome->rejections;
    return worker().optimizer->Start(*worker().layout, x_.type, x_.place);
  }

  bool ExchangesRowsIn(int64_t step) const {
    const int64_t intervals = (kStepsPerRowSquares + timetable_.interval - 1) / timetable_.interval;
    return row_weights_ && step / timetable_.interval % intervals == 0;
  }

  bool MeasuresRowsIn(int64_t step) const {
    return weights_rows() && (ExchangesRowsIn(step) || spikes_.suspects_gradients());
  }

  absl::StatusOr<std::vector<float>> TakeRowSquares(const Turn& turn) {
    if (await_squares_) return std::exchange(await_squares_, nullptr)();
    std::vector<float> squares;
    for (const int piece : pieces_.Of(turn)) {
      RETURN_IF_ERROR(AppendRowSquares(worker().optimizer, *worker().layout, g_,
                                       pieces_.range(piece), &squares));
    }
    return squares;
  }

  // The average has reported the weights of one step of each worker.
  void ReportSharesOfTokens() const {
    if (worker().outcome == nullptr || idle_factor_ == 1) return;
    std::vector<double>& shares = worker().outcome->shares;
    for (const int rank : members_) shares[rank] *= screened_.steps[rank];
    const double total = std::accumulate(shares.begin(), shares.end(), 0.0);
    for (double& share : shares) share /= total;
  }

  // All are shown as integers, which a loop treats as counters and not as parameters.
  absl::Status VisitCounters(StateVisitor* visitor) {
    RETURN_IF_ERROR(
        visitor->Visit("last_mixing_step", AsBuffer(absl::MakeSpan(&last_mixing_step_, 1))));
    RETURN_IF_ERROR(
        visitor->Visit("effective_workers", AsBuffer(absl::MakeSpan(&effective_workers_, 1))));
    if (streams()) RETURN_IF_ERROR(visitor->Visit("last_turn", {&unapplied_, 2, DType::kI64}));
    if (config_.scale_inner_lr()) {
      RETURN_IF_ERROR(visitor->Visit("scales", {&scales_, 2, DType::kI64}));
      RETURN_IF_ERROR(visitor->Visit("decay_scale", {&decay_scale_, 1, DType::kI64}));
      RETURN_IF_ERROR(visitor->Visit("rate_halvings", {&rate_halvings_, 1, DType::kI64}));
    }
    const bool has_turn = 0 <= unapplied_.first && unapplied_.first <= unapplied_.end &&
                          unapplied_.end <= timetable_.fragments;
    const bool has_scales = scales_.lr > 0 && std::isfinite(scales_.lr) && scales_.momentum >= 0 &&
                            scales_.momentum < 1;
    const bool has_inner_scales = decay_scale_ > 0 && std::isfinite(decay_scale_) &&
                                  0 <= rate_halvings_ && rate_halvings_ <= kMostRateHalvings;
    if (has_turn && has_scales && has_inner_scales) return absl::OkStatus();
    return absl::InvalidArgumentError("the state is damaged: its last_turn or scales are invalid");
  }

  absl::Status VisitOuterStep(bool repeats, StateVisitor* visitor) {
    const double earlier_momentum = scales_.momentum;
    RETURN_IF_ERROR(VisitCounters(visitor));
    ClearMomentumIfItEnds(earlier_momentum);
    RETURN_IF_ERROR(visitor->Visit("idle_factor", AsBuffer(absl::MakeSpan(&idle_factor_, 1))));
    int64_t has_step = !shows_every_turn() || has_weight_;
    if (shows_every_turn()) {
      RETURN_IF_ERROR(visitor->Visit("has_step", AsBuffer(absl::MakeSpan(&has_step, 1))));
    }
    if (has_step == 0) return absl::OkStatus();
    for (const int piece : pieces_.Of(unapplied_)) {
      RETURN_IF_ERROR(vectors_.VisitMean(piece, idle_factor_, scales_.momentum, repeats, visitor));
    }
    return absl::OkStatus();
  }

  const OverlappedDilocoConfig config_;
  Timetable timetable_;
  StreamedPieces pieces_;
  OuterVectors vectors_;
  SpikeWatch spikes_;
  std::map<int, TimingReport> earlier_reports_;
  Buffer x_;
  Buffer g_;
  std::unique_ptr<ExactAverage> average_;
  std::optional<RowWeights> row_weights_;
  FragmentTokens tokens_;
  GrowthWatch growth_;
  StabilityWatch stability_;
  std::string warning_;
  std::vector<int> members_;
  bool may_move_state_ = false;
  Scales scales_;
  double decay_scale_ = 1;
  int64_t rate_halvings_ = 0;
  Turn unapplied_;  // the last turn, while x lacks its mean; without fragments always the model
  int64_t last_mixing_step_ = -1;
  int64_t effective_workers_ = 0;  // in fixed point; 0 without a weighted mean so far

  // A plan or a loop sets these.
  bool inner_is_sgd_ = false;
  bool weights_are_edited_ = false;
  bool has_mostly_embeddings_ = false;
  bool sends_from_host_ = false;
  std::vector<DType> stored_types_;
  std::optional<bool> applies_mean_;
  int64_t trained_steps_ = 1;
  AwaitSquares await_squares_;
  std::optional<TimingReport> report_;

  // These belong to the latest exchange.
  bool is_in_flight_ = false;
  bool has_weight_ = false;
  std::optional<PendingScreen> screen_;
  std::unique_ptr<Work> empty_sum_;
  Screened screened_;
  double idle_factor_ = 1;  // the largest number of trained steps over their weighted mean
};

STARLING_REGISTER_PLUGIN(
    Algorithm, OverlappedDiloco, OverlappedDilocoConfig,
    PluginFacts{"overlapped_diloco",
                "DiLoCo that overlaps each exchange with the next interval, and keeps its steps"});

}  // namespace
}  // namespace starling
