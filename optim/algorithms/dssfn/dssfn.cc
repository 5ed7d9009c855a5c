// dSSFN trains a network layer by layer, without gradients. Each step solves for the output matrix
// O of one layer, over the examples of all workers m:
//
//   min_O sum_m f_m(O)      f_m(O) = sum of |t - O y|^2 over worker m's examples
//
// with the penalty ridge |O|^2 in the first layer, and with |O| <= alpha sqrt(2 Q) in those above,
// where O has Q rows. All norms are Frobenius norms. The workers find O together by consensus ADMM
// (optim/consensus_admm.h), and its result is that of all data in one place. Only a model can say
// what t and y are (Model::Layer).
//
// Liang, Javid, Skoglund, Chatterjee, "A low complexity decentralized neural net with centralized
// equivalence using layer-wise learning", 2020, arXiv 2009.13982. Its 1/mu is c here:
//
//   c = penalty sum_m trace(G_m) / (n columns of O)     G_m = sum of y y' over worker m's examples
//
// c follows the scale of y, which is another one in the first layer than in those above. n is the
// number of workers. All of them must have the same c, so they add up one number.
//
// With `grow`, O is solved for with ever more columns, of which the first 2 Q pass on the layer
// below, and the others are zero. This follows the centralized code, github.com/alirezamj14/SSFN.
// It logs the random nodes of each layer that stays, as width_1, width_2, ..., and then the depth.
//
// Traffic: for each solution `iterations` times what mixing one matrix O in F64 takes, and a few
// numbers. State: with `grow`, whether the network has its last layer.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/layout.h"
#include "core/least_squares.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/dssfn/dssfn.pb.h"
#include "optim/consensus_admm.h"

namespace starling {
namespace {

class Dssfn final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const DssfnConfig& config,
                                                           const Context&) {
    return std::make_unique<Dssfn>(config);
  }

  explicit Dssfn(const DssfnConfig& config) : config_(config) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepEnd, Moment::kStepEnd};
    facts.exchange.at_least = true;  // A layer is less than the model, but is mixed many times.
    facts.solves_layers = true;
    facts.tracks_averages = config_.tracked();
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.own_local_rule = true;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    if (x.place == Place::kDevice) {
      return absl::FailedPreconditionError(
          "algorithm \"dssfn\" solves for layers on the host: train without GPUs");
    }
    x_ = x;
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    // Every tensor is a bucket, because each is mixed alone.
    layers_ = MakeLayout(worker.layout->tensors, /*bucket_bytes=*/1, SizeOf(DType::kF64));
    for (const TensorInfo& tensor : layers_.tensors) {
      if (!config_.grow() || tensor.shape.empty()) continue;
      most_trials_ = std::max(most_trials_, tensor.shape.back() / config_.node_step() + 1);
    }
    Worker of_layers = worker;
    of_layers.layout = &layers_;
    ConsensusAdmm::Options options;
    options.iterations = config_.iterations();
    options.tracked = config_.tracked();
    // Where a worker's examples say little, tracked averages follow A <- W (2 A - A_before), which
    // grows if W has eigenvalues below -1/3. Those of (I + W) / 2 are not negative.
    if (config_.tracked()) of_layers.mixing.gamma /= 2;
    ASSIGN_OR_RETURN(admm_, ConsensusAdmm::Create(of_layers, options));
    return AlgorithmBase::Start(worker, x, g);
  }

  // There are no gradients, and so nothing for the optimizer to do.
  absl::Status OnStepBegin(const StepInfo&) override { return absl::OkStatus(); }
  absl::Status OnBucketReady(const StepInfo&, int) override { return absl::OkStatus(); }

  absl::Status OnStepEnd(const StepInfo& info) override {
    ASSIGN_OR_RETURN(LeastSquares* const problem, worker().layer(info.step));
    step_ = info.step;
    sums_ = 0;
    if (config_.grow() && step_ > 0) return Grow(problem);
    const int layer = problem->tensor();
    ASSIGN_OR_RETURN(const Arena o, Solve(problem, layers_.tensors[layer].shape.back(), 0));
    ops::Convert(o.buffer().Slice(0, Matrix(layer).count), Matrix(layer));
    return absl::OkStatus();
  }

  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    return admm_->SetTopology(membership.topology);
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    if (!config_.grow()) return absl::OkStatus();
    return visitor->Visit("grown", AsBuffer(absl::MakeSpan(&grown_, 1)));
  }

 private:
  Buffer Matrix(int layer) const {
    const TensorInfo& place = worker().layout->tensors[layer];
    return x_.Slice(place.offset, place.count);
  }

  // Returns the common solution, padded as a bucket, among matrices that are zero beyond `used`
  // columns. Each `trial` of a step has its own rounds of the topology.
  absl::StatusOr<Arena> Solve(LeastSquares* problem, int64_t used, int64_t trial) {
    const int layer = problem->tensor();
    const TensorInfo& tensor = layers_.tensors[layer];
    const int64_t columns = tensor.shape.back(), rows = tensor.count / columns;
    ASSIGN_OR_RETURN(const double trace, Sum(problem->trace()));
    const double workers = static_cast<double>(members_.size());
    // Without a single number that is not 0, any c will do.
    const double c =
        trace == 0 ? 1 : config_.penalty() * trace / (workers * static_cast<double>(used));

    const double shrinkage = 1 / (1 + config_.ridge() / (c * workers));
    const double largest = config_.alpha() * std::sqrt(2.0 * static_cast<double>(rows));
    Arena solution(layers_.buckets[layer].count, DType::kF64);
    RETURN_IF_ERROR(admm_->Minimize(
        (step_ * most_trials_ + trial) * admm_->rounds_taken(), layer,
        [&](Buffer v, Buffer o) {
          return problem->Solve(c, v.Slice(0, tensor.count), o.Slice(0, tensor.count));
        },
        [&](Buffer a) {
          for (int64_t row = 0; used < columns && row < rows; ++row) {
            ops::Zero(a.Slice(row * columns + used, columns - used));
          }
          const double norm = std::sqrt(ops::Dot(a, a));
          ops::Scale(step_ == 0 ? shrinkage : std::min(1.0, largest / norm), a);
        },
        solution.buffer()));
    return solution;
  }

  // Widens the layer while that pays, and leaves it as it was unless it pays as a whole.
  absl::Status Grow(LeastSquares* problem) {
    // A worker that was away may have missed the end.
    ASSIGN_OR_RETURN(const double ended, Sum(static_cast<double>(grown_)));
    grown_ = ended > 0 ? 1 : 0;
    if (grown_ != 0) return absl::OkStatus();
    const Buffer matrix = Matrix(problem->tensor());
    const int64_t columns = layers_.tensors[problem->tensor()].shape.back();
    const int64_t rows = matrix.count / columns;
    const Arena start(matrix.count, DType::kF64), best(matrix.count, DType::kF64);
    ASSIGN_OR_RETURN(const double targets, Sum(problem->Cost(start.buffer())));  // It is zero.
    const auto decibels = [&](Buffer o) -> absl::StatusOr<double> {
      ASSIGN_OR_RETURN(const double cost, Sum(problem->Cost(o)));
      return 10 * std::log10(std::max(cost, 0.0) / targets);
    };
    const auto gains = [](double from, double to, double fraction) {
      return to < from && from - to >= fraction * std::abs(from);
    };
    ops::Convert(matrix, start.buffer());
    ASSIGN_OR_RETURN(const double before, decibels(start.buffer()));
    double reached = before;
    int64_t width = 0;
    std::vector<double> in_use(matrix.count);
    for (int64_t trial = 0, used = 0; used < columns; ++trial) {
      used = std::min(columns, 2 * rows + (trial + 1) * config_.node_step());
      // A model may leave out the nodes whose columns are zero, which changes its features.
      for (int64_t row = 0; row < rows; ++row) std::fill_n(in_use.begin() + row * columns, used, 1);
      ops::Convert(AsBuffer(absl::MakeSpan(in_use)), matrix);
      ASSIGN_OR_RETURN(problem, worker().layer(step_));
      ASSIGN_OR_RETURN(const Arena solution, Solve(problem, used, trial));
      const Buffer o = solution.buffer().Slice(0, matrix.count);
      ASSIGN_OR_RETURN(const double wider, decibels(o));
      if (!gains(reached, wider, config_.min_node_gain())) break;
      reached = wider;
      width = used - 2 * rows;
      ops::Copy(o, best.buffer());
    }
    grown_ = gains(before, reached, config_.min_layer_gain()) ? 0 : 1;
    // Each name is logged once, because a run averages the values of several steps.
    if (grown_ == 0) worker().log(absl::StrCat("width_", step_), static_cast<double>(width));
    if (grown_ != 0 || step_ + 1 == static_cast<int64_t>(layers_.tensors.size())) {
      worker().log("depth", static_cast<double>(step_ - grown_));
    }
    ops::Convert(grown_ != 0 ? start.buffer() : best.buffer(), matrix);
    return worker().layer(step_).status();  // The step's loss is that of the last problem.
  }

  // Returns the sum of all workers' numbers, which has equal bits everywhere.
  absl::StatusOr<double> Sum(double number) {
    if (members_.size() == 1) return number;
    // It has no deadline, because whoever has more examples takes longer to get here.
    ASSIGN_OR_RETURN(auto work,
                     worker().comm->AllReduceSum(members_, {/*stream=*/2, step_, sums_++, 0},
                                                 AsBuffer(absl::MakeSpan(&number, 1)), {}));
    RETURN_IF_ERROR(work->Wait());
    return number;
  }

  const DssfnConfig config_;
  Buffer x_;
  std::vector<int> members_;
  Layout layers_;
  std::unique_ptr<ConsensusAdmm> admm_;
  int64_t most_trials_ = 1;  // solutions in one step
  int64_t step_ = 0;
  int32_t sums_ = 0;   // in this step
  int64_t grown_ = 0;  // 1 once a layer has not paid
};

STARLING_REGISTER_PLUGIN(Algorithm, Dssfn, DssfnConfig,
                         PluginFacts{"dssfn", "gradient-free layer-wise training; for model ssfn",
                                     "Liang et al., 2020"});

}  // namespace
}  // namespace starling
