// DiLoCo: every worker trains alone for some steps. Then all take an outer step by what the local
// steps have come to on average.
//
//   every step:     x_i <- x_i - lr d_i(x_i)                 any optimizer
//   when it mixes:  D   <- 1/n sum_j (a - x_j)               a: what all started from
//                   a   <- the outer step on D (outer_step.h)
//                   x_i <- a
//
// Douillard et al., "DiLoCo: distributed low-communication training of language models", 2023. With
// an outer learning rate of 1 and no outer momentum it is local SGD (Stich, "Local SGD converges
// fast and communicates little", ICLR 2019), which is registered as "local_sgd".
//
// Streaming. With `fragments` each mixing exchanges and steps one part of the model, in turn. With
// `delay` workers go on while they exchange, and take the outer step so many steps later. They then
// keep the share `blend` of their own parameters, x_i <- (1 - blend) a + blend x_i. (Douillard et
// al., "Streaming DiLoCo with overlapping communication", 2025)
//
// Post-local SGD. Before local_sgd's `start_step` workers average their gradients, as in allreduce.
// (Lin, Stich, Patel, Jaggi, "Don't use large mini-batches, use local SGD", ICLR 2020)
//
// With `norm_penalty`, `reject_above` or tokens D is a weighted mean (norm_weight.h, screening.h).
// If nobody has any weight, there is no outer step. With `eager` D comes later (eager.h).
//
// Traffic: one sum over all workers of D, or of a fragment's part of it, in each mixing. State: a
// and b, which are equal on all workers, and with `delay` what is under way.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/config/resolve.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/diloco/diloco.pb.h"
#include "optim/algorithms/diloco/eager.h"
#include "optim/algorithms/diloco/fragments.h"
#include "optim/algorithms/diloco/norm_weight.h"
#include "optim/algorithms/diloco/outer_step.h"
#include "optim/algorithms/diloco/parameter_average.h"
#include "optim/algorithms/diloco/screening.h"
#include "optim/exact_average.h"
#include "optim/fragment_schedule.h"
#include "optim/server_state.h"

namespace starling {
namespace {

std::string WarnOfDiscardedSteps(const DilocoConfig& config) {
  if (config.delay() == 0 || config.blend() > 0) return "";
  return absl::StrCat("delay is ", config.delay(),
                      " and blend is 0, so each outer step discards the local steps that were made "
                      "during its exchange; set algorithm.config.blend to 0.5, or use "
                      "methods/slow_link, which keeps them");
}

class Diloco final : public AlgorithmBase,
                     public FragmentSchedule,
                     public ServerState,
                     private CatchUp {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const DilocoConfig& config,
                                                           const Context&) {
    if (config.eager()) return CreateEager(config);
    return std::make_unique<Diloco>(config);
  }

  explicit Diloco(const DilocoConfig& config, int64_t start_step = 0)
      : config_(config), start_step_(start_step), outer_(config) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {weighs() ? Moment::kStepEnd : Moment::kBucketReady, Moment::kStepEnd};
    facts.exchange.vectors = 1.0 / config_.fragments();
    facts.needs_topology = false;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = !weighs();  // Norms travel in messages of their own.
    facts.own_pace = config_.delay() == 0 && start_step_ == 0;  // Both count steps of all workers.
    facts.state_is_shared = true;
    facts.takes_shards = facts.takes_tokens = true;
    facts.takes_norms = config_.outer_clip_norm() > 0 || weighs();
    facts.steps_in_flight = config_.delay();
    facts.usual_every_steps = config_.outer_momentum() > 0 ? "30 to 500" : "4 or more";
    if (config_.fragments() > 1 || config_.outer_clip_norm() > 0) {
      facts.needs_same_layout = "fragments and outer_clip_norm look at all layers of a worker";
    } else if (weighs()) {
      facts.needs_same_layout =
          "norm_penalty and reject_above exchange norms, and replicas that are cut in different "
          "ways can exchange nothing but parameters";
    }
    facts.all_reduce_steps = start_step_;
    facts.warning = [config = config_](const Layout& layout, int workers) {
      const std::string uneven =
          workers > 1 ? WarnOfUnevenFragments(layout, config.fragments(), config.split_tensors())
                      : "";
      const std::string discarded = WarnOfDiscardedSteps(config);
      return absl::StrCat(uneven, uneven.empty() || discarded.empty() ? "" : "; ", discarded);
    };
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    if (config_.delay() >= worker.mixing.every_steps) {
      return absl::InvalidArgumentError(absl::StrCat(
          "delay is ", config_.delay(), ", but mixing.every_steps is ", worker.mixing.every_steps,
          "; delay must be less, because the next exchange begins then"));
    }
    Layout layout = *worker.layout;
    if (!worker.sum_over_shards) {  // A stage then counts as a whole model.
      for (TensorInfo& tensor : layout.tensors) tensor.stages.clear();
    }
    fragments_ = CutIntoFragments(layout, config_.fragments(), config_.split_tensors());
    RETURN_IF_ERROR(outer_.Start(x, worker.mixing, /*defers=*/true));
    RETURN_IF_ERROR(MakeRoomForD(worker, g));
    Worker by_fragment = worker;
    by_fragment.layout = &fragments_.layout;
    if (outer_.is_apart()) by_fragment.place = Place::kHost;
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(by_fragment, x.type));
    if (start_step_ > 0) {
      ASSIGN_OR_RETURN(gradients_, ExactAverage::Create(worker, x.type, /*stream=*/3));
    }
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    x_ = x;
    due_ = -1;
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    if (info.step < start_step_) return gradients_->Begin(info.step, b, g(b));
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    if (!info.mixes || in_pieces_) return absl::OkStatus();
    const Range& bucket = worker().layout->buckets[b];
    for (int part : FragmentOf(info.round).buckets) {
      const Range& range = fragments_.layout.buckets[part];
      if (range.offset < bucket.offset || range.offset >= bucket.offset + bucket.count) continue;
      RETURN_IF_ERROR(outer_.Difference(range, Of(x_, range), Of(d_, range)));
      if (weighs() || info.tokens) continue;
      RETURN_IF_ERROR(average_->Begin(info.round, part, Of(d_, range)));
    }
    return absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    // It is allocated in the first step, but after a script's gradients have moved into g.
    outer_.momentum();
    if (info.step < start_step_) return EndAllReduceStep(info);
    if (info.mixes && in_pieces_) return MixInPieces(info);
    if (info.mixes) {
      if (weighs() || info.tokens) RETURN_IF_ERROR(BeginWeighted(info));
      round_ = info.round;
      due_ = info.step + config_.delay();
      arrived_ = false;
      has_weight_ = true;
    }
    if (info.step != due_) return absl::OkStatus();
    const bool needs_whole_mean = config_.outer_clip_norm() > 0 || config_.blend() != 0;
    if (!arrived_ && !needs_whole_mean && x_.place == Place::kHost) return StepOnArrival();
    RETURN_IF_ERROR(Quiesce());
    due_ = -1;
    scale_ = 1;
    if (const double largest = config_.outer_clip_norm(); largest > 0) {
      ASSIGN_OR_RETURN(const double norm, Norm(FragmentOf(round_), nullptr));
      if (norm > largest) scale_ = largest / norm;
    }
    if (!has_weight_) return absl::OkStatus();
    if (worker().on_outer_step) RETURN_IF_ERROR(worker().on_outer_step());
    for (int part : FragmentOf(round_).buckets) {
      const Range& whole = fragments_.layout.buckets[part];
      const int64_t piece = x_.place == Place::kHost ? ExactAverage::kCachedElements : whole.count;
      for (int64_t at = 0; at < whole.count; at += piece) {
        const Range range{whole.offset + at, std::min(piece, whole.count - at)};
        TakeOuterStep(range);
        RETURN_IF_ERROR(outer_.Blend(range, config_.blend(), Of(x_, range), Of(d_, range)));
      }
    }
    return absl::OkStatus();
  }

  absl::Status Quiesce() override {
    if (due_ < 0 || arrived_) return absl::OkStatus();
    for (int part : FragmentOf(round_).buckets) {
      RETURN_IF_ERROR(average_->End(part));
      has_weight_ = average_->counted_any(part);
    }
    if (empty_sum_ != nullptr) RETURN_IF_ERROR(std::exchange(empty_sum_, nullptr)->Wait());
    arrived_ = true;
    return absl::OkStatus();
  }

  // D still says how far the workers have come from the anchor.
  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    average_->SetMembers(membership);
    if (gradients_ != nullptr) gradients_->SetMembers(membership);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(outer_.VisitState(visitor));
    if (config_.delay() > 0) {
      RETURN_IF_ERROR(visitor->Visit("under_way", d_));
      RETURN_IF_ERROR(VisitWhatIsDue(visitor));
    }
    if (gradients_ != nullptr) {
      PrefixVisitor of_gradients("gradients/", visitor);
      RETURN_IF_ERROR(gradients_->VisitState(&of_gradients));
    }
    return average_->VisitState(visitor);
  }

  Range RangeOfRound(int64_t round) const override {
    const std::vector<int>& parts = FragmentOf(round).buckets;
    if (parts.empty()) return {0, 0};
    const Range& first = fragments_.layout.buckets[parts.front()];
    const Range& last = fragments_.layout.buckets[parts.back()];
    return {first.offset, last.offset + last.count - first.offset};
  }

  Arrays server_state() override {
    const bool ends_at_anchor = config_.fragments() == 1 && config_.blend() == 0;
    if (!ends_at_anchor || config_.delay() > 0 || start_step_ > 0) return {};
    Arrays state = {{"parameters", x_}, {"anchor", outer_.anchor({0, x_.count})}};
    if (outer_.momentum().count > 0) state.emplace_back("outer_momentum", outer_.momentum());
    return state;
  }

  // During all-reduce steps the inner optimizer's state is shared too.
  CatchUp* catch_up() override { return start_step_ == 0 ? this : nullptr; }

  absl::Status VisitShared(StateVisitor* visitor) override {
    RETURN_IF_ERROR(outer_.VisitState(visitor));
    RETURN_IF_ERROR(VisitWhatIsDue(visitor));
    return due_ < 0 ? absl::OkStatus() : visitor->Visit("under_way", d_);
  }

  absl::Status ShowOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/false, visitor);
  }
  absl::Status RepeatOuterStep(StateVisitor* visitor) override {
    return VisitOuterStep(/*repeats=*/true, visitor);
  }

  absl::Status SetOut() override { return outer_.Move(outer_.anchor({0, x_.count}), x_); }

 private:
  bool weighs() const { return config_.norm_penalty() > 0 || config_.has_reject_above(); }
  const Fragment& FragmentOf(int64_t round) const {
    return fragments_.parts[round % config_.fragments()];
  }
  static Buffer Of(Buffer whole, const Range& range) {
    return whole.Slice(range.offset, range.count);
  }

  absl::Status MakeRoomForD(const Worker& worker, Buffer g) {
    const MixingOptions& mixing = worker.mixing;
    const bool outlasts_g = config_.delay() > 0 || outer_.is_apart();
    d_ = g;  // A gradient has done its work when D is computed.
    // Clipping needs the whole mean, and live members may have to repeat the whole average.
    in_pieces_ = mixing.device_piece > 0 && !outlasts_g && config_.outer_clip_norm() == 0 &&
                 !worker.is_live && worker.conditions == nullptr;
    if (!outlasts_g && mixing.device_piece == 0) return absl::OkStatus();
    int64_t count = g.count;
    if (in_pieces_) {
      // Each piece costs a round trip, which counts for more where messages are short.
      const bool compresses = mixing.compressor != nullptr;
      const int64_t most = std::max(mixing.device_piece, compresses ? g.count / 16 : 0);
      count = CutBucketsIntoPieces(most, /*whole_tensors=*/compresses, &fragments_);
    }
    ASSIGN_OR_RETURN(under_way_, MakeArena(count, g.type, outer_.place()));
    d_ = under_way_.buffer();
    return absl::OkStatus();
  }

  absl::StatusOr<Buffer> PieceOfD(const Range& range) const {
    const Buffer d = d_.Slice(0, range.count);
    RETURN_IF_ERROR(outer_.Difference(range, Of(x_, range), d));
    return d;
  }

  absl::Status MixInPieces(const StepInfo& info) {
    double factor = 1;
    if (weighs() || info.tokens) {
      ASSIGN_OR_RETURN(factor, Weigh(info));
    }
    for (int part : FragmentOf(info.round).buckets) {
      const Range& range = fragments_.layout.buckets[part];
      ASSIGN_OR_RETURN(const Buffer d, PieceOfD(range));
      if (factor != 1) ops::Scale(factor, d);
      RETURN_IF_ERROR(average_->Begin(info.round, part, d));
      RETURN_IF_ERROR(average_->End(part));
      if (!average_->counted_any(part)) continue;
      outer_.Take(range, d);
      RETURN_IF_ERROR(outer_.Blend(range, config_.blend(), Of(x_, range), d));
    }
    return absl::OkStatus();
  }

  // Takes the outer step in the pass that makes the mean, which stays in d_ for those who join.
  absl::Status StepOnArrival() {
    const std::vector<int>& parts = FragmentOf(round_).buckets;
    if (empty_sum_ != nullptr) RETURN_IF_ERROR(std::exchange(empty_sum_, nullptr)->Wait());
    RETURN_IF_ERROR(average_->EndInPieces(parts, [this](int part, const Range& piece) {
      has_weight_ = average_->counted_any(part);
      if (!has_weight_) return absl::OkStatus();
      const Range range{fragments_.layout.buckets[part].offset + piece.offset, piece.count};
      outer_.Take(range, Of(d_, range));
      return outer_.Move(outer_.anchor(range), Of(x_, range));
    }));
    due_ = -1;
    scale_ = 1;
    return has_weight_ && worker().on_outer_step ? worker().on_outer_step() : absl::OkStatus();
  }

  absl::Status VisitWhatIsDue(StateVisitor* visitor) {
    RETURN_IF_ERROR(visitor->Visit("under_way_round", AsBuffer(absl::MakeSpan(&round_, 1))));
    arrived_ = true;
    return visitor->Visit("due_step", AsBuffer(absl::MakeSpan(&due_, 1)));
  }

  void TakeOuterStep(const Range& range) {
    if (scale_ != 1) ops::Scale(scale_, Of(d_, range));
    outer_.Take(range, Of(d_, range));
  }

  absl::Status VisitOuterStep(bool repeats, StateVisitor* visitor) {
    RETURN_IF_ERROR(VisitWhatIsDue(visitor));
    RETURN_IF_ERROR(visitor->Visit("scale", AsBuffer(absl::MakeSpan(&scale_, 1))));
    for (int part : FragmentOf(round_).buckets) {
      const Range& range = fragments_.layout.buckets[part];
      RETURN_IF_ERROR(average_->VisitMean(part, Of(d_, range), repeats, visitor));
      if (repeats) TakeOuterStep(range);
    }
    return absl::OkStatus();
  }

  absl::Status EndAllReduceStep(const StepInfo& info) {
    RETURN_IF_ERROR(UpdateByMeanGradient(info, [this](int b) { return gradients_->End(b); }));
    if (info.step + 1 < start_step_) return absl::OkStatus();
    return outer_.Move(x_, outer_.anchor({0, x_.count}));
  }

  // Returns the norm of D in `fragment`. It is added up tensor by tensor, so that no bit depends on
  // buckets. `tokens` is for Worker::sum_over_shards.
  absl::StatusOr<double> Norm(const Fragment& fragment, double* tokens) const {
    double squares = 0;
    for (const Range& tensor : fragment.tensors) {
      for (int64_t at = 0; at < tensor.count; at += d_.count) {
        const Range range{tensor.offset + at, std::min(d_.count, tensor.count - at)};
        ASSIGN_OR_RETURN(const Buffer d, in_pieces_ ? PieceOfD(range) : Of(d_, range));
        squares += ops::Dot(d, d);
      }
    }
    if (worker().sum_over_shards) RETURN_IF_ERROR(worker().sum_over_shards(&squares, tokens));
    return std::sqrt(squares);
  }

  // Agrees on the workers' weights, and returns the factor that this one has to apply by itself.
  absl::StatusOr<double> Weigh(const StepInfo& info) {
    const Fragment& fragment = FragmentOf(info.round);
    Contribution own{info.tokens.value_or(0)};
    ASSIGN_OR_RETURN(own.norm, Norm(fragment, info.tokens ? &own.tokens : nullptr));
    if (worker().is_live && worker().outcome != nullptr) own.anchor = outer_.Checksum(info.round);
    double factor = 1;
    if (info.tokens || config_.has_reject_above()) {
      ASSIGN_OR_RETURN(const Screened screened,
                       Screen(worker(), members_, /*stream=*/2, info.round, own,
                              {config_.reject_above(), config_.norm_penalty()}));
      average_->SetWeights(screened.weights);
      if (screened.is_rejected) RETURN_IF_ERROR(StartAfresh());
    } else {
      ASSIGN_OR_RETURN(factor, NormWeight(worker(), members_, /*stream=*/2, info.round, own.norm,
                                          config_.norm_penalty()));
    }
    return factor;
  }

  absl::Status BeginWeighted(const StepInfo& info) {
    const Fragment& fragment = FragmentOf(info.round);
    ASSIGN_OR_RETURN(const double factor, Weigh(info));
    for (int part : fragment.buckets) {
      const Buffer d = Of(d_, fragments_.layout.buckets[part]);
      if (factor != 1) ops::Scale(factor, d);
      RETURN_IF_ERROR(average_->Begin(info.round, part, d));
    }
    // All shards of a site commit together, also one that has nothing of this fragment.
    if (fragment.buckets.empty() && worker().is_live && members_.size() > 1) {
      ASSIGN_OR_RETURN(empty_sum_, worker().comm->AllReduceSum(members_, {1, info.round}, {}, {}));
    }
    return absl::OkStatus();
  }

  // What has spoiled D has spoiled x, the inner optimizer and the error feedback as well.
  absl::Status StartAfresh() {
    average_->ForgetErrors();
    if (worker().outcome != nullptr) ++worker().outcome->rejections;
    RETURN_IF_ERROR(SetOut());
    return worker().optimizer->Start(*worker().layout, x_.type, x_.place);
  }

  const DilocoConfig config_;
  const int64_t start_step_;
  OuterStep outer_;
  Fragments fragments_;
  std::unique_ptr<ExactAverage> average_;    // over the buckets of fragments_.layout
  std::unique_ptr<ExactAverage> gradients_;  // before start_step_, or null
  std::vector<int> members_;
  Buffer x_, d_;            // d_: D, of each worker and then of all
  bool in_pieces_ = false;  // d_ then holds only one piece of D at a time.
  Arena under_way_;
  std::unique_ptr<Work> empty_sum_;

  // The exchange under way: its round, and the step in which its result is needed. That is -1 if
  // there is none.
  int64_t round_ = 0, due_ = -1;
  bool arrived_ = false;
  bool has_weight_ = true;  // whether any worker has counted in it
  double scale_ = 1;        // that outer_clip_norm gives its result
};

// All go on from the mean, as if the outer optimizer was not there.
class LocalSgd {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const LocalSgdConfig& config,
                                                           const Algorithm::Context&) {
    if (config.average_parameters()) {
      if (config.start_step() > 0) {
        return absl::InvalidArgumentError(
            "algorithm \"local_sgd\": start_step does not go with average_parameters; leave that "
            "out");
      }
      return CreateParameterAverage();
    }
    DilocoConfig plain;
    plain.set_outer_lr(1);
    plain.set_outer_momentum(0);
    ResolveDefaults(&plain);
    return std::make_unique<Diloco>(plain, config.start_step());
  }
};

STARLING_REGISTER_PLUGIN(
    Algorithm, Diloco, DilocoConfig,
    PluginFacts{"diloco", "local steps, then an outer optimizer step on the mean pseudo-gradient",
                "Douillard et al., 2023"});
STARLING_REGISTER_PLUGIN(Algorithm, LocalSgd, LocalSgdConfig,
                         PluginFacts{
                             "local_sgd",
                             "local steps, then an all-reduce of the parameters (as in FedAvg)",
                             "Stich, ICLR 2019",
                             {"periodic_averaging"}});

}  // namespace
}  // namespace starling
