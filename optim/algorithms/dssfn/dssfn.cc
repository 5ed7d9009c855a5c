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
// Traffic: in each step `iterations` times what mixing one matrix O in F64 takes, and one number.
// State: none. O depends on the data and on the layers below, not on what O was before.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <vector>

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
          "algorithm \"dssfn\" solves for layers on the host: train without cards");
    }
    x_ = x;
    members_.resize(worker.count);
    std::iota(members_.begin(), members_.end(), 0);
    // Every tensor is a bucket, because each is mixed alone.
    layers_ = MakeLayout(worker.layout->tensors, /*bucket_bytes=*/1, SizeOf(DType::kF64));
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
    const int layer = problem->tensor();
    const TensorInfo& tensor = layers_.tensors[layer];
    const int64_t columns = tensor.shape.back(), rows = tensor.count / columns;
    ASSIGN_OR_RETURN(const double trace, Sum(info.step, problem->trace()));
    const double workers = static_cast<double>(members_.size());
    // Without a single number that is not 0, any c will do.
    const double c =
        trace == 0 ? 1 : config_.penalty() * trace / (workers * static_cast<double>(columns));

    const double shrinkage = 1 / (1 + config_.ridge() / (c * workers));
    const double largest = config_.alpha() * std::sqrt(2.0 * static_cast<double>(rows));
    const Arena solution(layers_.buckets[layer].count, DType::kF64);
    const Buffer z = solution.buffer();
    RETURN_IF_ERROR(admm_->Minimize(
        info.step * admm_->rounds_taken(), layer,
        [&](Buffer v, Buffer o) {
          return problem->Solve(c, v.Slice(0, tensor.count), o.Slice(0, tensor.count));
        },
        [&](Buffer a) {
          const double norm = std::sqrt(ops::Dot(a, a));
          ops::Scale(info.step == 0 ? shrinkage : std::min(1.0, largest / norm), a);
        },
        z));
    const TensorInfo& place = worker().layout->tensors[layer];
    ops::Convert(z.Slice(0, tensor.count), x_.Slice(place.offset, place.count));
    return absl::OkStatus();
  }

  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    members_ = membership.living();
    return admm_->SetTopology(membership.topology);
  }

 private:
  // Returns the sum of all workers' numbers, which has equal bits everywhere.
  absl::StatusOr<double> Sum(int64_t step, double number) {
    if (members_.size() == 1) return number;
    // It has no deadline, because whoever has more examples takes longer to get here.
    ASSIGN_OR_RETURN(auto work,
                     worker().comm->AllReduceSum(members_, {/*stream=*/2, step, 0, 0},
                                                 AsBuffer(absl::MakeSpan(&number, 1)), {}));
    RETURN_IF_ERROR(work->Wait());
    return number;
  }

  const DssfnConfig config_;
  Buffer x_;
  std::vector<int> members_;
  Layout layers_;
  std::unique_ptr<ConsensusAdmm> admm_;
};

STARLING_REGISTER_PLUGIN(Algorithm, Dssfn, DssfnConfig,
                         PluginFacts{"dssfn", "gradient-free layer-wise training; for model ssfn",
                                     "Liang et al., 2020"});

}  // namespace
}  // namespace starling
