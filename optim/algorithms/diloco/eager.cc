#include "optim/algorithms/diloco/eager.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "absl/strings/str_format.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/diloco/outer_step.h"
#include "optim/exact_average.h"

namespace starling {
namespace {

// Returns the factor by which a's distance from an optimum grows per mixing if the local steps
// reach it, so that D = a. That is the spectral radius of the rule, by power iteration. Of the D
// before, G has the share `late`.
double Growth(double eta, double mu, bool nesterov, int workers, double late) {
  constexpr int kMixings = 4000;
  double a = 1, b = 0, before = 0, logs = 0;
  for (int mixing = 0; mixing < kMixings; ++mixing) {
    const double g = a / workers + late * before;
    before = a;
    b = mu * b + g;
    a -= eta * (nesterov ? g + mu * b : b);
    const double size = std::sqrt(a * a + b * b + before * before);
    if (size == 0) return 0;
    a /= size;
    b /= size;
    before /= size;
    logs += std::log(size);
  }
  return std::exp(logs / kMixings);
}

// With two workers that step is at the edge of stability, where noise never decays.
std::string WarnOfDefaultOuterStep(const DilocoConfig& config) {
  if (config.outer_lr() < 0.7 || config.outer_momentum() < 0.9) return "";
  return absl::StrFormat(
      "eager updates with outer_lr %g and outer_momentum %g can end far worse than one worker "
      "alone; set outer_lr 1 and outer_momentum 0, or use methods/slow_link",
      config.outer_lr(), config.outer_momentum());
}

std::string WarnOfInstability(const DilocoConfig& config, int workers) {
  constexpr double kStable = 1.002;  // what the power iteration can tell from 1
  const auto growth = [&](double mu) {
    const auto of = [&](double late) {
      return Growth(config.outer_lr(), mu, config.nesterov(), workers, late);
    };
    // of the workers' mean, and of their differences
    return std::max(of(1 - 1.0 / workers), workers > 1 ? of(-1.0 / workers) : 0);
  };
  const double factor = growth(config.outer_momentum());
  if (factor <= kStable) return WarnOfDefaultOuterStep(config);
  std::string remedy = "lower outer_lr";
  for (int tenths = 0; tenths < 10 * config.outer_momentum() && growth(tenths / 10.0) <= kStable;
       ++tenths) {
    remedy = absl::StrFormat("outer_momentum %g is stable", tenths / 10.0);
  }
  return absl::StrFormat(
      "eager updates are unstable with %d workers, outer_lr %g and outer_momentum %g: where local "
      "steps converge, errors grow by a factor of %.2f per mixing; %s",
      workers, config.outer_lr(), config.outer_momentum(), factor, remedy);
}

class Eager final : public AlgorithmBase {
 public:
  explicit Eager(const DilocoConfig& config) : config_(config), outer_(config) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepEnd, Moment::kStepEnd, /*steps_later=*/1};
    facts.needs_topology = false;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.own_pace = true;
    facts.state_is_shared = true;
    facts.usual_every_steps = "30 to 500";
    facts.warning = [config = config_](const Layout&, int workers) {
      return WarnOfInstability(config, workers);
    };
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    RETURN_IF_ERROR(outer_.Start(x, worker.mixing));
    Worker averaging = worker;
    if (outer_.is_apart()) averaging.place = Place::kHost;
    const int64_t piece = worker.mixing.device_piece;
    if (outer_.is_apart() || piece > 0) {
      ASSIGN_OR_RETURN(d_, MakeArena(piece > 0 ? piece : x.count, x.type, outer_.place()));
    }
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(averaging, x.type));
    ASSIGN_OR_RETURN(mean_, MakeArena(x.count, x.type, outer_.place()));
    ASSIGN_OR_RETURN(share_, MakeArena(x.count, x.type, outer_.place()));
    members_ = worker.count;
    under_way_ = false;
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    return worker().optimizer->Update(UpdateOf(info, b));
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) return absl::OkStatus();
    RETURN_IF_ERROR(Quiesce());
    for (int b = 0; b < buckets(); ++b) {
      const Buffer d = d_.empty() ? g(b) : d_.buffer();  // g has done its work.
      for (int64_t at = 0; at < x(b).count; at += d.count) {
        RETURN_IF_ERROR(TakeOuterStep(b, at, d.Slice(0, std::min(d.count, x(b).count - at))));
      }
      RETURN_IF_ERROR(average_->Begin(info.round, b, Part(mean_.buffer(), b)));
    }
    under_way_ = true;
    return absl::OkStatus();
  }

  absl::Status Quiesce() override {
    for (int b = 0; under_way_ && b < buckets(); ++b) RETURN_IF_ERROR(average_->End(b));
    under_way_ = false;
    return absl::OkStatus();
  }

  // What has arrived stays valid, also for a worker that returns and takes over its neighbour's
  // state.
  absl::Status OnMembership(const Membership& membership) override {
    members_ = static_cast<int>(membership.living().size());
    average_->SetMembers(membership);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(outer_.VisitState(visitor));
    RETURN_IF_ERROR(visitor->Visit("mean", mean_.buffer()));
    RETURN_IF_ERROR(visitor->Visit("own_share", share_.buffer()));
    return average_->VisitState(visitor);
  }

 private:
  // Takes it for as many elements as `d` has room for, from element `at` of a bucket on.
  absl::Status TakeOuterStep(int bucket, int64_t at, Buffer d) {
    const Range range{worker().layout->buckets[bucket].offset + at, d.count};
    const Buffer own = x(bucket).Slice(at, d.count);
    const Buffer mean = mean_.buffer().Slice(range.offset, d.count);
    const Buffer share = share_.buffer().Slice(range.offset, d.count);
    RETURN_IF_ERROR(outer_.Difference(range, own, d));
    ops::WeightedSum({{1, mean}, {1.0 / members_, d}, {-1, share}}, share);  // G
    outer_.Take(range, share);
    ops::WeightedSum({{1.0 / members_, d}}, share);
    ops::Copy(d, mean);
    return outer_.Move(outer_.anchor(range), own);
  }

  const DilocoConfig config_;
  OuterStep outer_;
  std::unique_ptr<ExactAverage> average_;
  Arena mean_;   // of all D of the last mixing, once it has arrived
  Arena share_;  // what this worker's own D has put into it
  Arena d_;      // D or a piece of it, or empty
  int members_ = 0;
  bool under_way_ = false;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Algorithm>> CreateEager(const DilocoConfig& config) {
  if (config.fragments() > 1 || config.delay() > 0 || config.blend() > 0 ||
      config.norm_penalty() > 0 || config.outer_clip_norm() > 0 || config.has_reject_above()) {
    return absl::InvalidArgumentError(
        "algorithm \"diloco\": eager is true; it goes with none of fragments, delay, blend, "
        "norm_penalty, reject_above and outer_clip_norm: leave these out");
  }
  return std::make_unique<Eager>(config);
}

}  // namespace starling
